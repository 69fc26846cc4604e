// BullMQ's producer and worker for `run`, and its test of speed.
const { appendFileSync, existsSync, rmSync } = require('fs');
const { createInterface } = require('readline');
const { setTimeout: sleep } = require('timers/promises');
const { Queue, Worker: JobWorker } = require('bullmq');

const at = (port) => ({ host: '127.0.0.1', port: Number(port) });
const { DATABASE, MIXED, PORT, SENTINELS } = process.env;
const place = SENTINELS ? { sentinels: SENTINELS.split(' ').map(at), name: 'jobs' } : at(PORT);
const connection = { ...place, db: Number(DATABASE), retryStrategy: () => 500 };
const log = (error) => console.error(error.message);

function produce() {
  const lines = createInterface({ input: process.stdin })[Symbol.asyncIterator]();
  const addAll = async () => {
    const queue = new Queue('jobs', { connection }).on('error', log);
    for await (const number of lines) {
      const delay = MIXED && number % 10 === 5 ? 2000 : 0;
      while (!(await queue.add('job', { number }, { jobId: `job-${number}`, delay }).catch(log))) await sleep(200);
      appendFileSync('accepted', `${number}\n`);
    }
  };
  return Promise.all(Array.from({ length: 6 }, addAll));
}

// If `run` has doomed the job, its worker dies first, once.
async function doJob({ data: { number } }) {
  if (existsSync(`doomed-${number}`)) {
    rmSync(`doomed-${number}`);
    process.kill(process.pid, 'SIGKILL');
  }
  appendFileSync('done', `${number}\n`);
}

function work() {
  const options = { connection, concurrency: 8, maxStalledCount: 100, lockDuration: 5000, stalledInterval: 2000, runRetryDelay: 1000 };
  new JobWorker('jobs', doJob, options).on('error', log);
}

async function speed() {
  const [jobs, concurrency] = [Number(process.argv[3]), 64];
  const queue = new Queue('jobs', { connection });
  await queue.waitUntilReady();
  let [added, done] = [0, 0];
  const start = performance.now();
  await Promise.all(Array.from({ length: concurrency }, async () => {
    while (added < jobs) await queue.add('job', { number: added++ });
  }));
  const middle = performance.now();
  await new Promise((resolve, reject) => {
    new JobWorker('jobs', async () => {}, { connection, concurrency }).on('error', reject).on('completed', () => ++done === jobs && resolve());
  });
  const end = performance.now();
  const rate = (milliseconds) => Math.round((1000 * jobs) / milliseconds);
  console.log(`jobs a second: ${rate(middle - start)} added, ${rate(end - middle)} done, ${rate(end - start)} added and done`);
  process.exit(0);
}

({ produce, work, speed })[process.argv[2]]();
