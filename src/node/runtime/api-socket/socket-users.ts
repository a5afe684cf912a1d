import { type EngineConnection, getField } from '../../../engine/docker/index.ts';
import type { ContainerInspect, Engine, LocalEngine } from '../../../engine/index.ts';
import type { ContainerId } from '../../../model/index.ts';

/** The daemon lists containers while it stops, so it does not wait long for an unresponsive engine. */
const LIST_TIMEOUT_MS = 5_000;
/** A restart includes the container's grace period. */
const ACTION_TIMEOUT_MS = 60_000;

export function embeddedSocketUsers(engine: LocalEngine): SocketUsers {
  return {
    list: (source) => inspectAll(engine, engine.listContainerSummaries({ all: true, filters: { volume: [source] } })),
    kill: (id) => engine.killContainer(id, 'SIGKILL'),
    // The embedded engine has no restart policies.
    restartIfAllowed: async () => false,
  };
}

export function dockerSocketUsers(engine: Engine, connection: EngineConnection): SocketUsers {
  const call = (method: 'GET' | 'POST', path: string, timeoutMs: number, query: Record<string, string> = {}) =>
    connection.call({ method, path, query, timeoutMs, signal: AbortSignal.timeout(timeoutMs) });
  return {
    list: async (source) => {
      const filters = JSON.stringify({ volume: [source] });
      const listed = await call('GET', '/containers/json', LIST_TIMEOUT_MS, { all: '1', filters });
      return inspectAll(engine, listed as readonly unknown[]); // The Engine API defines this shape.
    },
    kill: async (id) => void (await call('POST', `/containers/${id}/kill`, ACTION_TIMEOUT_MS)),
    restartIfAllowed: async (container) => {
      const policy = getField(getField(container.HostConfig, 'RestartPolicy'), 'Name');
      if (!policy || policy === 'no') return false;
      await call('POST', `/containers/${container.Id}/restart`, ACTION_TIMEOUT_MS);
      return true;
    },
  };
}

async function inspectAll(engine: Engine, summaries: readonly unknown[]): Promise<readonly ContainerInspect[]> {
  const signal = AbortSignal.timeout(LIST_TIMEOUT_MS);
  const ids = summaries.map((summary) => getField(summary, 'Id') as ContainerId);
  const containers = await Promise.all(ids.map((id) => engine.inspectContainer(id, signal)));
  return containers.filter((container) => container !== undefined);
}

/** The engine's operations on the containers that mount the socket. */
export interface SocketUsers {
  /** Lists the containers, running or not, that have a bind mount with this source. */
  list(source: string): Promise<readonly ContainerInspect[]>;
  kill(id: ContainerId): Promise<void>;
  /** Restarts a standalone container if it has a restart policy. Returns false if it has none. */
  restartIfAllowed(container: ContainerInspect): Promise<boolean>;
}
