import { type Clock, messageOf, sleep } from '../../../base/index.ts';
import { type EngineConnection, pathPart } from '../../../engine/docker/index.ts';
import { engineError } from '../../../engine/index.ts';
import type { Log } from '../../context.ts';

const TIMEOUT_MS = 30_000;
/** Until then the node has found its managers, if there are any. */
const MOST_TRIES = 12;
const RETRY_MS = 5_000;

/** Policies by which an engine starts a container together with itself. */
const STARTS_WITH_ENGINE = new Set(['always', 'unless-stopped']);

export interface MissedStartsOptions {
  readonly connection: Pick<EngineConnection, 'call'>;
  /** Name of the driver that the networks of the cluster have there. */
  readonly driver: string;
  /** Ids of these networks on the engine. */
  readonly networks: () => Promise<Iterable<string>>;
  readonly clock: Clock;
  readonly log: Log;
  readonly signal: AbortSignal;
}

/** What is read of a container; the shape is the Engine API's. */
interface Inspected {
  readonly State: { readonly Running: boolean; readonly Error?: string };
  readonly HostConfig: { readonly RestartPolicy?: { readonly Name: string } };
}

/**
 * Starts containers that their engine was to start with itself, as after a boot, and could not, because nobody gave them their networks yet. It does
 * not try again by itself.
 */
export async function startMissed(options: MissedStartsOptions): Promise<void> {
  const { clock, log, signal } = options;
  try {
    let left = await missed(options);
    for (let tries = 0; left.length > 0; tries++) {
      if (tries > 0) await sleep(clock, RETRY_MS, signal);
      const failed: string[] = [];
      for (const id of left)
        await ask(options, 'POST', `/containers/${pathPart(id)}/start`).catch((error) => {
          if (tries + 1 === MOST_TRIES) log.warn({ container: id, error: messageOf(error) }, 'container not started');
          else failed.push(id);
        });
      left = failed;
    }
  } catch (error) {
    if (!signal.aborted) log.warn({ error: messageOf(error) }, 'containers that were not started not looked for');
  }
}

async function missed(options: MissedStartsOptions): Promise<readonly string[]> {
  const network = [...(await options.networks())];
  if (network.length === 0) return [];
  const filters = JSON.stringify({ network, status: ['exited'] });
  const listed = (await ask(options, 'GET', '/containers/json', { all: 'true', filters })) as ReadonlyArray<{
    readonly Id: string;
  }>; // the shape is the Engine API's
  const reasons = [options.driver, engineError('network-driver-starting').message];
  const found: string[] = [];
  for (const { Id } of listed) {
    const { State, HostConfig } = (await ask(options, 'GET', `/containers/${pathPart(Id)}/json`)) as Inspected;
    const isMeant = STARTS_WITH_ENGINE.has(HostConfig.RestartPolicy?.Name ?? '');
    if (isMeant && !State.Running && reasons.some((reason) => State.Error?.includes(reason))) found.push(Id);
  }
  return found;
}

function ask({ connection, signal }: MissedStartsOptions, method: 'GET' | 'POST', path: string, query = {}) {
  return connection.call({ method, path, query, timeoutMs: TIMEOUT_MS, signal });
}
