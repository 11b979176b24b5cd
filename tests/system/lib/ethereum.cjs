// What test_evm.py needs of JavaScript: solc, signing, and the same steps with ethers and with viem.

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
      receipts: [deployed, sent].map((it) => [it.blockNumber, it.status, it.gasUsed]),
      balance: await read.balanceOf(FRIEND),
      logs: logs.map((it) => [it.blockNumber, ...it.args]),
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
      receipts: [deployed, sent].map((it) => [it.blockNumber, it.status, it.gasUsed]),
      balance: await three.readContract({ ...token, functionName: "balanceOf", args: [FRIEND] }),
      logs: changes.map((logs) => logs.map((it) => [it.blockNumber, it.args])),
      reasons: [await two.simulateContract({ ...token, functionName: "never" }).catch((error) => error.cause.reason)],
    };
  },
};

async function main([part, ...words]) {
  const result = await parts[part](...words);
  const text = JSON.stringify(result, (_, value) => (typeof value === "bigint" ? Number(value) : value));
  process.stdout.write(text, () => process.exit(0));
}

main(process.argv.slice(2));
