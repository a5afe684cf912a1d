import { type EngineConnection, NETWORK_OPTION } from '../../../engine/docker/index.ts';

/** Timeout for listing the engine's networks, in milliseconds. */
const LIST_TIMEOUT_MS = 10_000;

const NETWORK_ID_FIELD = /(?<="NetworkID":")[0-9a-f]{64}(?=")/g;
/** Matches a cluster network's ID or a prefix of it. */
const CLUSTER_ID_PREFIX = /^[0-9a-z]{1,25}$/;

interface ListedNetwork {
  readonly Id: string;
  readonly Labels?: Readonly<Record<string, string>> | null;
}

/**
 * Translates between the ID of a cluster network and the ID of the Docker Engine's copy of it. The engine chooses its
 * own ID for the copy, but clients must see only the cluster's ID, as they do in Swarm.
 */
export class ClusterNetworkIds {
  readonly #connection: Pick<EngineConnection, 'call'>;
  /** The ID that clients see, by the engine's ID. A network's ID never changes, so entries cannot be wrong. */
  #clientIds: ReadonlyMap<string, string> = new Map();

  constructor(connection: Pick<EngineConnection, 'call'>) {
    this.#connection = connection;
  }

  /** Replaces the engine's IDs in the `NetworkID` fields of a JSON document. */
  async toClusterIds(json: string, signal: AbortSignal): Promise<string> {
    if (json.match(NETWORK_ID_FIELD)?.some((id) => !this.#clientIds.has(id))) await this.#refresh(signal);
    return json.replace(NETWORK_ID_FIELD, (id) => this.#clientIds.get(id) ?? id);
  }

  /** Returns the engine's IDs of the cluster networks whose IDs start with any of the prefixes. */
  async toEngineIds(prefixes: readonly string[], signal: AbortSignal): Promise<readonly string[]> {
    const candidates = prefixes.filter((prefix) => CLUSTER_ID_PREFIX.test(prefix));
    if (candidates.length === 0) return [];
    await this.#refresh(signal);
    return [...this.#clientIds]
      .filter(([engineId, id]) => id !== engineId && candidates.some((prefix) => id.startsWith(prefix)))
      .map(([engineId]) => engineId);
  }

  async #refresh(signal: AbortSignal): Promise<void> {
    const request = { method: 'GET', path: '/networks', timeoutMs: LIST_TIMEOUT_MS, signal } as const;
    const networks = (await this.#connection.call(request)) as readonly ListedNetwork[]; // The Engine API defines this shape.
    this.#clientIds = new Map(networks.map(({ Id, Labels }) => [Id, Labels?.[NETWORK_OPTION] ?? Id]));
  }
}
