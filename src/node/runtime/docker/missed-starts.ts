import { type Clock, type Log, messageOf, sleep } from '../../../base/index.ts';
import { type EngineConnection, encodePathSegment } from '../../../engine/docker/index.ts';
import { engineError } from '../../../engine/index.ts';

const TIMEOUT_MS = 30_000;
/** Enough attempts for the node to find its managers, if any are reachable. */
const MAX_ATTEMPTS = 12;
const RETRY_MS = 5_000;

/** Restart policies that start a container when the engine starts. */
const STARTS_WITH_ENGINE = new Set(['always', 'unless-stopped']);

export interface MissedStartsOptions {
  readonly connection: Pick<EngineConnection, 'call'>;
  /** Name of the driver of the cluster networks on the engine. */
  readonly driver: string;
  /** Returns the engine IDs of the cluster networks. */
  readonly networks: () => Promise<Iterable<string>>;
  readonly clock: Clock;
  readonly log: Log;
  readonly signal: AbortSignal;
}

/** The fields used from the Engine API's container inspect response. */
interface InspectedContainer {
  readonly State: { readonly Running: boolean; readonly Error?: string };
  readonly HostConfig: { readonly RestartPolicy?: { readonly Name: string } };
}

/**
 * Starts the containers that the engine failed to start at its own startup, for example after a reboot, because the
 * network driver was not ready. The engine does not retry these itself.
 */
export async function retryMissedStarts(options: MissedStartsOptions): Promise<void> {
  const { clock, log, signal } = options;
  try {
    let remaining = await findMissedStarts(options);
    for (let attempt = 0; remaining.length > 0; attempt++) {
      if (attempt > 0) await sleep(clock, RETRY_MS, signal);
      const failed: string[] = [];
      for (const id of remaining)
        await callEngine(options, 'POST', `/containers/${encodePathSegment(id)}/start`).catch((error) => {
          if (attempt + 1 === MAX_ATTEMPTS)
            log.warn({ container: id, error: messageOf(error) }, 'failed to start container');
          else failed.push(id);
        });
      remaining = failed;
    }
  } catch (error) {
    if (!signal.aborted)
      log.warn({ error: messageOf(error) }, 'failed to list the containers that the engine could not start');
  }
}

async function findMissedStarts(options: MissedStartsOptions): Promise<readonly string[]> {
  const network = [...(await options.networks())];
  if (network.length === 0) return [];
  const filters = JSON.stringify({ network, status: ['exited'] });
  const listed = (await callEngine(options, 'GET', '/containers/json', { all: 'true', filters })) as ReadonlyArray<{
    readonly Id: string;
  }>; // The Engine API defines this shape.
  const reasons = [options.driver, engineError('network-driver-starting').message];
  const found: string[] = [];
  for (const { Id } of listed) {
    const inspected = await callEngine(options, 'GET', `/containers/${encodePathSegment(Id)}/json`);
    const { State, HostConfig } = inspected as InspectedContainer;
    const shouldRun = STARTS_WITH_ENGINE.has(HostConfig.RestartPolicy?.Name ?? '');
    if (shouldRun && !State.Running && reasons.some((reason) => State.Error?.includes(reason))) found.push(Id);
  }
  return found;
}

function callEngine({ connection, signal }: MissedStartsOptions, method: 'GET' | 'POST', path: string, query = {}) {
  return connection.call({ method, path, query, timeoutMs: TIMEOUT_MS, signal });
}
