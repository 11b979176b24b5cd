// BLAKE2b with 32 bytes (RFC 7693), the hash of stamped files. Browsers do not have it, and the
// published libraries are too large for the page or need WebAssembly, which its policy forbids.
// Each 64-bit word is two 32-bit integers, the low one first.

const BLOCK = 128;
const IV = Int32Array.of(
  0xf3bcc908,
  0x6a09e667,
  0x84caa73b,
  0xbb67ae85,
  0xfe94f82b,
  0x3c6ef372,
  0x5f1d36f1,
  0xa54ff53a,
  0xade682d1,
  0x510e527f,
  0x2b3e6c1f,
  0x9b05688c,
  0xfb41bd6b,
  0x1f83d9ab,
  0x137e2179,
  0x5be0cd19,
);
/** @param {string} digits of words, in hex @returns {Uint8Array} their offsets */
const offsets = (digits) => Uint8Array.from(digits, (digit) => 2 * parseInt(digit, 16));
/** The order in which each round reads the block. */
const SIGMA = offsets(
  "0123456789abcdef" +
    "ea489fd61c02b753" +
    "b8c052fdae367194" +
    "7931dcbe265a40f8" +
    "905724afe1bc683d" +
    "2c6a0b834d75fe19" +
    "c51fed4a0763928b" +
    "db7ec13950f4862a" +
    "6fe9b308c2d714a5" +
    "a2847615fb9e3cd0",
);
/** The four words that each step of a round mixes: the columns, then the diagonals. */
const LANES = offsets("048c" + "159d" + "26ae" + "37bf" + "05af" + "16bc" + "278d" + "349e");
const v = new Int32Array(32),
  m = new Int32Array(32);

/** The carry of `a + b`, whose low half is `sum`. @param {number} a @param {number} b @param {number} sum */
const carry = (a, b, sum) => ((a & b) | ((a | b) & ~sum)) >>> 31;
/** The low half of a word that is rotated right. @param {number} low @param {number} high @param {number} bits */
const shift = (low, high, bits) => (low >>> bits) | (high << (32 - bits));

/** The function G. It works on local variables, which is much faster. @param {number} step */
function mix(step) {
  const lane = (step & 7) * 4,
    a = LANES[lane],
    b = LANES[lane + 1],
    c = LANES[lane + 2],
    d = LANES[lane + 3];
  let a0 = v[a],
    a1 = v[a + 1],
    b0 = v[b],
    b1 = v[b + 1],
    c0 = v[c],
    c1 = v[c + 1],
    d0 = v[d],
    d1 = v[d + 1];
  for (let half = 0; half < 2; half++) {
    const word = SIGMA[step * 2 + half],
      sum = (a0 + b0) | 0,
      next = (sum + m[word]) | 0;
    a1 = (a1 + b1 + m[word + 1] + carry(a0, b0, sum) + carry(sum, m[word], next)) | 0;
    a0 = next;
    let low = d0 ^ a0,
      high = d1 ^ a1;
    d0 = half ? shift(low, high, 16) : high;
    d1 = half ? shift(high, low, 16) : low;
    c1 = (c1 + d1 + carry(c0, d0, (c0 + d0) | 0)) | 0;
    c0 = (c0 + d0) | 0;
    ((low = b0 ^ c0), (high = b1 ^ c1));
    b0 = half ? shift(high, low, 31) : shift(low, high, 24);
    b1 = half ? shift(low, high, 31) : shift(high, low, 24);
  }
  v[a] = a0;
  v[a + 1] = a1;
  v[b] = b0;
  v[b + 1] = b1;
  v[c] = c0;
  v[c + 1] = c1;
  v[d] = d0;
  v[d + 1] = d1;
}

/** @param {Int32Array} state @param {number} total bytes so far @param {boolean} isLast */
function compress(state, total, isLast) {
  v.set(state);
  v.set(IV, 16);
  v[24] ^= total;
  v[25] ^= total / 2 ** 32;
  if (isLast) v.set([~v[28], ~v[29]], 28);
  for (let step = 0; step < 12 * 8; step++) mix(step % 80);
  for (let at = 0; at < 16; at++) state[at] ^= v[at] ^ v[at + 16];
}

/**
 * Hashes a file a piece at a time, so that it need not fit into memory and the page stays usable.
 * @param {Blob} file @param {(part: number) => void} report may throw to stop
 */
export async function hashFile(file, report) {
  const state = IV.slice();
  state[0] ^= 0x01010020;
  for (let done = 0; ; report(done / file.size)) {
    const piece = new Uint8Array(await file.slice(done, done + 8192 * BLOCK).arrayBuffer());
    // The last block is filled with zeros, and an empty file has one block.
    const padded = new Uint8Array(Math.ceil(piece.length / BLOCK || 1) * BLOCK);
    padded.set(piece);
    const data = new DataView(padded.buffer);
    for (let start = 0; start < padded.length; start += BLOCK) {
      done = Math.min(done + BLOCK, file.size);
      for (let at = 0; at < 32; at++) m[at] = data.getInt32(start + 4 * at, true);
      compress(state, done, done === file.size);
    }
    if (done === file.size)
      return Array.from(new Uint8Array(state.buffer, 0, 32), (it) => it.toString(16).padStart(2, "0")).join("");
  }
}
