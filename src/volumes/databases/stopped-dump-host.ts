/** Dumps a service that is scaled to zero, with a stand-in that no client can reach. See docs/design/databases.md. */
import { PassThrough, Readable } from 'node:stream';
import { json } from 'node:stream/consumers';
import { pipeline } from 'node:stream/promises';
import { formatMs, sleep, wallTime } from '../../base/index.ts';
import type { ContainerId } from '../../model/index.ts';
import { failed } from '../errors.ts';
import { dump } from '../host/dump.ts';
import type { VolumeHost } from '../host/volume-host.ts';
import type { OperationStream, StoppedDumpPlan } from '../transport/operations.ts';
import { lastLogLines, type ServerOptions, START_TIMEOUT_MS } from './server.ts';
import type { StandInJobs } from './stand-in-jobs.ts';

const HEALTH_POLL_MS = 200;
/** Without a health check, a command that fails before its first output is repeated for this long. */
const RETRY_PERIOD_MS = 60_000;
const RETRY_DELAY_MS = 1_000;

export interface StoppedDumpOptions extends ServerOptions {
  readonly host: Pick<VolumeHost, 'requireStopped'>;
  readonly jobs: StandInJobs;
}

/**
 * Yields one byte as soon as a starting task would cancel the dump. Only then does the manager confirm that the service
 * is still stopped, by sending a `StoppedDumpPlan`. The rest of the output is the dump.
 *
 * @returns The time of day at which the stand-in had stopped, in milliseconds on this node's clock.
 */
export async function* dumpStopped(
  options: StoppedDumpOptions,
  volumes: readonly string[],
  input: AsyncIterable<Uint8Array>,
  outer: AbortSignal,
): OperationStream {
  const { host, jobs, clock } = options;
  const output = new PassThrough();
  using job = jobs.run({ key: `dump:${volumes}`, volumes }, outer, async ({ start, signal }) => {
    // The input is not validated, because nodes trust managers.
    const { command, ...request } = (await json(Readable.from(input, { signal }))) as StoppedDumpPlan;
    for (const volume of volumes) await host.requireStopped(volume, signal);
    const { containerId } = await start(request);
    await pipeline(dumpWhenReady(options, containerId, command, signal), output, { signal });
  });
  // The times of files have a finer resolution than milliseconds.
  const stoppedAt = job.result.then(() => Math.floor(wallTime(clock)) + 1);
  stoppedAt.catch(() => output.destroy());
  yield Uint8Array.of(0);
  try {
    yield* output;
  } catch (error) {
    // The job's own error names the cause.
    await stoppedAt;
    throw error;
  }
  return await stoppedAt;
}

async function* dumpWhenReady(options: ServerOptions, containerId: ContainerId, command: string, signal: AbortSignal) {
  const { engines, clock, log } = options;
  const startedAt = clock.now();
  for (;;) {
    const hasHealthCheck = await awaitHealth(options, containerId, signal);
    let hasOutput = false;
    try {
      for await (const chunk of dump(engines, { containerId, command }, log, signal)) {
        hasOutput = true;
        yield chunk;
      }
      return;
    } catch (error) {
      if (hasHealthCheck || hasOutput || clock.now() - startedAt > RETRY_PERIOD_MS) throw error;
    }
    await sleep(clock, RETRY_DELAY_MS, signal);
  }
}

/** Waits until a container is healthy. Returns false if it runs without a health check. */
async function awaitHealth(options: ServerOptions, containerId: ContainerId, signal: AbortSignal): Promise<boolean> {
  const { engines, clock } = options;
  const startedAt = clock.now();
  const fail = async (problem: string) =>
    failed(
      `the server, which has no network for the dump, ${problem}: ${await lastLogLines(options, containerId, signal)}`,
    );
  for (;;) {
    signal.throwIfAborted();
    const container = await engines.engine.inspectContainer(containerId, signal);
    if (!container?.State.Running) throw await fail('has exited');
    const status = container.State.Health?.Status ?? 'none';
    if (status === 'none' || status === 'healthy') return status === 'healthy';
    const ageMs = clock.now() - startedAt;
    if (status === 'unhealthy' || ageMs > START_TIMEOUT_MS) throw await fail(`is not healthy after ${formatMs(ageMs)}`);
    await sleep(clock, HEALTH_POLL_MS, signal);
  }
}
