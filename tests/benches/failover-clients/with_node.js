// Appends numbers for `failover`. The arguments are "ioredis" or "node-redis", and the Sentinels' ports.
const { setTimeout: sleep } = require("node:timers/promises");

const [library, ...ports] = process.argv.slice(2);
const sentinels = ports.map((port) => ({ host: "127.0.0.1", port: Number(port) }));
const report = (error) => console.log(`${error}`);

function withIoredis() {
  const Redis = require("ioredis");
  const client = new Redis({
    sentinels,
    name: "jobs",
    failoverDetector: true,
    sentinelCommandTimeout: 1000,
    commandTimeout: 2000,
    autoResendUnfulfilledCommands: false,
  });
  client.on("error", report);
  return (number) => client.rpush(library, number);
}

async function withNodeRedis() {
  const client = require("redis").createSentinel({
    sentinelRootNodes: sentinels,
    name: "jobs",
    maxCommandRediscovers: 0,
    sentinelClientOptions: { pingInterval: 500, socket: { socketTimeout: 2000 } },
  });
  await client.on("error", report).connect();
  return (number) => client.rPush(library, `${number}`);
}

async function main() {
  const append = library === "ioredis" ? withIoredis() : await withNodeRedis();
  for (let number = 0; ; number++) {
    try {
      await append(number);
      console.log(`ok ${number}`);
    } catch (error) {
      console.log(`failed ${number}: ${error}`);
    }
    await sleep(50);
  }
}

main();
