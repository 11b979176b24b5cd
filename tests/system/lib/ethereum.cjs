// What the tests of the EVM need of JavaScript: solc, signing, and the steps of ethers, viem and web3.js.

const fs = require("node:fs");

const SOURCE = `// SPDX-License-Identifier: MIT
pragma solidity ^0.8.20;
import "@openzeppelin/contracts/token/ERC20/ERC20.sol";
contract Token is ERC20 {
  constructor() ERC20("Garden", "GRD") { _mint(msg.sender, 1000000); }
  function never() public { _mint(msg.sender, 1); require(false, "not today"); }
}`;
const FRIEND = "0x00000000000000000000000000000000000000AA";

const input = () => JSON.parse(fs.readFileSync(0, "utf8"));

const parts = {
  compile() {
    const settings = { evmVersion: "cancun", optimizer: { enabled: true }, outputSelection: { "*": { "*": ["abi", "evm.bytecode"] } } };
    const order = JSON.stringify({ language: "Solidity", sources: { "Token.sol": { content: SOURCE } }, settings });
    const find = (path) => ({ contents: fs.readFileSync(require.resolve(path), "utf8") });
    const { abi, evm } = JSON.parse(require("solc").compile(order, { import: find })).contracts["Token.sol"].Token;
    return { abi, code: `0x${evm.bytecode.object}` };
  },

  sign() {
    const { SigningKey, Transaction } = require("ethers");
    return input().map(({ key, ...fields }) => {
      const tx = Transaction.from({ type: 2, maxFeePerGas: 0, maxPriorityFeePerGas: 0, ...fields });
      tx.signature = new SigningKey(key).sign(tx.unsignedHash);
      return tx.serialized;
    });
  },

  async ethers(key, ...urls) {
    const { Contract, ContractFactory, JsonRpcProvider, Wallet } = require("ethers");
    const [one, two, three] = urls.map((url) => new JsonRpcProvider(url, undefined, { pollingInterval: 50, cacheTimeout: -1 }));
    const { abi, code } = input();
    const deployed = await (await new ContractFactory(abi, code, new Wallet(key, one)).deploy()).deploymentTransaction().wait();
    const [token, read] = [new Wallet(key, two), three].map((runner) => new Contract(deployed.contractAddress, abi, runner));
    const sent = await (await token.transfer(FRIEND, 7)).wait();
    const logs = await read.queryFilter(read.filters.Transfer(null, FRIEND), 0);
    const overdraft = await token.transfer(FRIEND, 2000000).catch((error) => token.interface.parseError(error.data));
    return {
      address: deployed.contractAddress,
      receipts: [deployed, sent].map((it) => [it.status, it.gasUsed]),
      balance: await read.balanceOf(FRIEND),
      logs: logs.map((it) => [it.blockNumber - sent.blockNumber, ...it.args]),
      reasons: [await token.never().catch((error) => error.reason), overdraft.name, ...overdraft.args],
    };
  },

  async viem(key, ...urls) {
    const { createWalletClient, http, publicActions } = require("viem");
    const [account, chain] = [require("viem/accounts").privateKeyToAccount(key), require("viem/chains").foundry];
    const client = (url) => createWalletClient({ account, chain, transport: http(url), pollingInterval: 50 }).extend(publicActions);
    const [[one, two, three], { abi, code }] = [urls.map(client), input()];
    const deployed = await one.waitForTransactionReceipt({ hash: await one.deployContract({ abi, bytecode: code }) });
    const token = { abi, address: deployed.contractAddress };
    const filter = await three.createContractEventFilter({ ...token, eventName: "Transfer", args: { to: FRIEND } });
    const sent = await two.waitForTransactionReceipt({ hash: await two.writeContract({ ...token, functionName: "transfer", args: [FRIEND, 7] }) });
    const changes = [await three.getFilterChanges({ filter }), await three.getFilterChanges({ filter })];
    return {
      address: token.address,
      receipts: [deployed, sent].map((it) => [it.status, it.gasUsed]),
      balance: await three.readContract({ ...token, functionName: "balanceOf", args: [FRIEND] }),
      logs: changes.map((logs) => logs.map((it) => [it.blockNumber - sent.blockNumber, it.args])),
      reasons: [await two.simulateContract({ ...token, functionName: "never" }).catch((error) => error.cause.reason)],
    };
  },

  // Each of these waits for an event and for four confirmations, and returns what it has seen.
  async "ethers-waits"(key, url) {
    const { ContractFactory, JsonRpcProvider, Wallet, WebSocketProvider } = require("ethers");
    const provider = url.startsWith("ws") ? new WebSocketProvider(url, undefined, { cacheTimeout: -1 }) : new JsonRpcProvider(url, undefined, { cacheTimeout: -1 });
    const { abi, code } = input();
    const token = await (await new ContractFactory(abi, code, new Wallet(key, provider)).deploy()).waitForDeployment();
    const { promise: event, resolve } = deferred();
    await token.once(token.filters.Transfer(null, FRIEND), (it) => resolve(it.args.value));
    const receipt = await (await token.transfer(FRIEND, 7)).wait(4);
    return { event: await event, confirmations: await receipt.confirmations() };
  },

  async "viem-waits"(key, url) {
    const { createWalletClient, http, publicActions, webSocket } = require("viem");
    const account = require("viem/accounts").privateKeyToAccount(key);
    const client = createWalletClient({ account, transport: url.startsWith("ws") ? webSocket(url) : http(url) }).extend(publicActions);
    const { abi, code } = input();
    const deployed = await client.waitForTransactionReceipt({ hash: await client.deployContract({ abi, bytecode: code }) });
    const [token, { promise: event, resolve }] = [{ abi, address: deployed.contractAddress }, deferred()];
    client.watchContractEvent({ ...token, eventName: "Transfer", poll: !url.startsWith("ws"), onLogs: ([it]) => resolve(it.args.value) });
    // This goes through Multicall3, and gives the watch time to begin.
    const contracts = [{ ...token, functionName: "balanceOf", args: [FRIEND] }];
    await client.multicall({ contracts, allowFailure: false, multicallAddress: "0xcA11bde05977b3631167028862bE2a173976CA11" });
    const hash = await client.writeContract({ ...token, functionName: "transfer", args: [FRIEND, 7] });
    await client.waitForTransactionReceipt({ hash, confirmations: 4 });
    return { event: await event, confirmations: await client.getTransactionConfirmations({ hash }) };
  },

  async "web3js-waits"(key, url) {
    const web3 = new (require("web3").Web3)(url);
    const [[{ address: from }], { abi, code }] = [web3.eth.accounts.wallet.add(key), input()];
    const token = await new web3.eth.Contract(abi).deploy({ data: code }).send({ from });
    const [event, confirmed] = [deferred(), deferred()];
    token.events.Transfer().on("data", (it) => event.resolve(it.returnValues.value));
    const transfer = { from, to: token.options.address, data: token.methods.transfer(FRIEND, 7).encodeABI() };
    const signed = await web3.eth.accounts.signTransaction({ ...transfer, gasPrice: await web3.eth.getGasPrice() }, key);
    web3.eth.sendSignedTransaction(signed.rawTransaction).on("confirmation", (it) => it.confirmations >= 4 && confirmed.resolve(it.confirmations));
    return { event: await event.promise, confirmations: await confirmed.promise };
  },
};

function deferred() {
  let resolve;
  return { promise: new Promise((it) => (resolve = it)), resolve };
}

async function main([part, ...words]) {
  const result = await parts[part](...words);
  const text = JSON.stringify(result, (_, value) => (typeof value === "bigint" ? Number(value) : value));
  process.stdout.write(text, () => process.exit(0));
}

main(process.argv.slice(2));
