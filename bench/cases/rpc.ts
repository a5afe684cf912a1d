import { once } from 'node:events';
import { connectPair, connectPlainTls } from '../rpc/pair.ts';
import { alternate, type Bench } from '../runner/bench.ts';
import { type Result, summarize } from '../runner/statistics.ts';

const BODY_BYTES = 256;
const STREAM_BYTES = 64 * 1024 * 1024;
const MESSAGE_BYTES = 256 * 1024;

/** Measures RPC overhead. The client and the server both run in this process, so the CPU time includes both. */
export const bench: Bench = {
  name: 'rpc',
  description:
    '256 B calls between two managers in one process, over mutual TLS on loopback; baseline: a plain TLS echo',
  async *run({ quick, only, progress, signal }) {
    const rounds = quick ? 4 : 12;
    for (const [callers, calls] of [
      [1, quick ? 2_000 : 10_000],
      [64, quick ? 40_000 : 200_000],
    ] as const) {
      const name = callers === 1 ? '1 caller' : `${callers} callers`;
      if (signal.aborted || !name.includes(only ?? '')) continue;
      progress(name);
      yield* callCases(name, { callers, calls, rounds }, signal);
    }
    if (!signal.aborted && 'stream'.includes(only ?? '')) yield await streamCase(quick ? 3 : 8, signal);
  },
};

interface Load {
  readonly callers: number;
  readonly calls: number;
  readonly rounds: number;
}

async function* callCases(name: string, { callers, calls, rounds }: Load, signal: AbortSignal): AsyncGenerator<Result> {
  const { call, close } = await connectPair();
  const echo = await connectPlainTls(true);
  const body = new Uint8Array(BODY_BYTES);
  const rates = { measure: [] as number[], baseline: [] as number[] };
  const measure = () =>
    cpuMs(calls, rates.measure, async () => {
      let remaining = calls;
      const caller = async (): Promise<void> => {
        while (remaining-- > 0) await call(body);
      };
      await Promise.all(Array.from({ length: callers }, caller));
    });
  // The baseline sends one body per caller in a single write, which is the lowest possible cost of a batch.
  const batch = Buffer.alloc(BODY_BYTES * callers);
  const baseline = () =>
    cpuMs(calls, rates.baseline, async () => {
      for (let sent = 0; sent < calls; sent += callers) await exchange(echo.socket, batch);
    });
  const { samples, baseline: baselines } = await alternate(rounds, { measure, baseline }, signal);
  yield summarize({ bench: 'rpc', case: `${name}, CPU per call`, unit: 'ms' }, samples, baselines);
  yield summarize(
    { bench: 'rpc', case: `${name}, calls`, unit: '1/s' },
    rates.measure.slice(1),
    rates.baseline.slice(1),
  );
  echo.close();
  await close();
}

function exchange(socket: Awaited<ReturnType<typeof connectPlainTls>>['socket'], batch: Buffer): Promise<void> {
  return new Promise((resolve) => {
    let received = 0;
    const onData = (chunk: Buffer): void => {
      received += chunk.length;
      if (received < batch.length) return;
      socket.off('data', onData);
      resolve();
    };
    socket.on('data', onData);
    socket.write(batch);
  });
}

/** Streams a snapshot-sized payload over a bulk connection. */
async function streamCase(rounds: number, signal: AbortSignal): Promise<Result> {
  const { open, close } = await connectPair();
  const message = new Uint8Array(MESSAGE_BYTES);
  const measure = () =>
    cpuMs(STREAM_BYTES / 1024 ** 2, [], async () => {
      const stream = await open();
      for (let sent = 0; sent < STREAM_BYTES; sent += MESSAGE_BYTES) await stream.send(message);
      stream.end();
      await stream.receive();
    });
  const baseline = async () => {
    const sink = await connectPlainTls(false);
    const ms = await cpuMs(STREAM_BYTES / 1024 ** 2, [], async () => {
      const { socket } = sink;
      for (let sent = 0; sent < STREAM_BYTES; sent += MESSAGE_BYTES)
        if (!socket.write(message)) await once(socket, 'drain');
      socket.resume().end();
      await once(socket, 'close');
    });
    sink.close();
    return ms;
  };
  const { samples, baseline: baselines } = await alternate(rounds, { measure, baseline }, signal);
  await close();
  return summarize({ bench: 'rpc', case: 'stream, CPU per MiB', unit: 'ms' }, samples, baselines);
}

/**
 * Runs `work`, which performs `count` operations, and returns the CPU time per operation in milliseconds. Appends the
 * operations per second to `rates`.
 */
async function cpuMs(count: number, rates: number[], work: () => Promise<void>): Promise<number> {
  const startedAt = performance.now();
  const before = process.cpuUsage();
  await work();
  const { user, system } = process.cpuUsage(before);
  rates.push((count / (performance.now() - startedAt)) * 1_000);
  return (user + system) / 1_000 / count;
}
