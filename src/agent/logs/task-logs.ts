import { type Clock, sleep } from '../../base/index.ts';
import type { ContainerLogBatch, ContainerLogOptions, Engine } from '../../engine/index.ts';
import type { ContainerId } from '../../model/index.ts';

/** How often a follower polls for the task's container, in milliseconds. */
const CONTAINER_POLL_MS = 200;

/**
 * Streams the logs of a task's container, which are available until the container is removed.
 *
 * If the task has no container yet, a `follow` request waits for one as long as the task may still get one.
 * Other requests return nothing.
 */
export async function* taskLogs(
  source: {
    readonly clock: Clock;
    readonly engine: Engine;
    readonly containerOf: () => ContainerId | undefined;
    readonly mayStart: () => boolean;
  },
  options: ContainerLogOptions,
  signal: AbortSignal,
): AsyncGenerator<ContainerLogBatch> {
  let container = source.containerOf();
  while (container === undefined && options.follow && source.mayStart() && !signal.aborted) {
    await sleep(source.clock, CONTAINER_POLL_MS, signal);
    container = source.containerOf();
  }
  if (container !== undefined && !signal.aborted) yield* source.engine.logs(container, options, signal);
}
