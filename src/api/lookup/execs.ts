/**
 * What managers know about exec instances. Each request of a client may reach another manager, for example through a DNS
 * name with several addresses. A manager therefore asks the others about an instance that it has not created or started.
 */
import { withTimeout } from '../../base/index.ts';
import type { Node } from '../../model/index.ts';
import { callNode, type NodeMethod } from '../../rpc/index.ts';
import { apiError } from '../errors.ts';
import { nodeRoute } from '../http/node-route.ts';
import type { ApiResponse } from '../http/response.ts';
import type { Route } from '../http/route.ts';
import type { ApiPorts } from '../ports.ts';
import type { ContainerLocation } from './location.ts';

/** How many exec instances a manager remembers. It forgets the least recently used one first. */
const MAX_EXECS = 10_000;
/** How long a manager waits for the others. The wait ends as soon as one of them knows the instance. */
const PEER_TIMEOUT_MS = 5_000;

const isExecId = (id: string): boolean => /^[0-9a-f]{64}$/.test(id);

interface Entry {
  /** It is absent if this node is a worker, which does not locate containers. */
  location?: ContainerLocation;
  /** Whether this process has answered the client's request to start it, and so knows how its stream ended. */
  isStartedHere?: boolean;
  /** The error with which the container's node cut off the stream. */
  failure?: Error;
  /** Whether the client's connection closed before all output was written to it. */
  isCutOff?: boolean;
}

/** An entry as another manager receives it. Its location always names the node. */
interface PeerRecord {
  readonly Location: ContainerLocation;
  readonly IsStarted: boolean;
  readonly Failure?: string | undefined;
}

export const execRecordMethod: NodeMethod<{ id: string }, PeerRecord> = {
  endpoint: 'GET /ruche/execs/{id}',
  // Managers trust each other.
  decode: (value) => value as PeerRecord,
};

export type ExecPorts = Pick<ApiPorts, 'swarm' | 'tunnels' | 'clock'>;

export class ExecRegistry {
  readonly #ports: ExecPorts;
  readonly #entries = new Map<string, Entry>();

  constructor(ports: ExecPorts) {
    this.#ports = ports;
  }

  /**
   * Records where a new instance is, because later requests name only its ID.
   *
   * @throws {RucheError} `exec-id-invalid`, which keeps a node from taking over another instance.
   */
  add(id: string, location: ContainerLocation): void {
    if (!isExecId(id) || this.#entries.has(id)) throw apiError('exec-id-invalid');
    this.#touch(id).location = location;
  }

  /** Returns where an instance is, or `undefined` if no manager that responds knows it. */
  async locate(id: string, signal: AbortSignal): Promise<ContainerLocation | undefined> {
    if (this.#entries.get(id)?.location !== undefined) return this.#touch(id).location;
    const record = isExecId(id) ? await this.#queryPeers(id, () => true, signal) : undefined;
    if (record === undefined) return undefined;
    const { remoteNode } = record.Location;
    const location = { ...record.Location, remoteNode: remoteNode === this.#ownId() ? undefined : remoteNode };
    this.#touch(id).location = location;
    return location;
  }

  /** Returns the error with which the container's node has cut off a stream that this manager relayed. */
  failureOf(id: string): Error | undefined {
    return this.#entries.get(id)?.failure;
  }

  recordFailure(id: string, failure: Error): void {
    this.#touch(id).failure = failure;
  }

  /** Records that this process delivers the output of an instance. It returns the response to send in place of `response`. */
  recordStart(id: string, response: ApiResponse): ApiResponse {
    const entry = this.#touch(id);
    entry.isStartedHere = true;
    if (response.kind !== 'upgrade') return response;
    return {
      ...response,
      takeOver: (socket, head) => {
        socket.once('close', () => {
          entry.isCutOff = !socket.writableFinished;
        });
        return response.takeOver(socket, head);
      },
    };
  }

  /**
   * Reports whether this process has delivered the output of an instance. Otherwise, another manager may have done so, or
   * an earlier process on this node, whose instances a Docker Engine still knows.
   */
  isStartedHere(id: string): boolean {
    return this.#entries.get(id)?.isStartedHere === true;
  }

  /**
   * Requires that the manager that started an instance reports no loss of output. A client takes the end of its connection
   * for the end of the output, and then asks any manager for the exit code.
   *
   * @throws {RucheError} `exec-output-unconfirmed` if that manager is gone, has restarted, or has cut off the stream.
   */
  async confirmOutput(id: string, signal: AbortSignal): Promise<void> {
    const record = await this.#queryPeers(id, ({ IsStarted }) => IsStarted, signal);
    const reason = record === undefined ? 'the daemon that relayed it has stopped or is unreachable' : record.Failure;
    if (reason !== undefined) throw apiError('exec-output-unconfirmed', { reason });
  }

  /** Returns the route that answers the other managers. It does not exist for clients. */
  peerRoute(): Route {
    return nodeRoute(execRecordMethod, ({ id }) => {
      const entry = this.#entries.get(id);
      if (entry?.location === undefined) throw apiError('api-no-such-exec', { id });
      const { location, isStartedHere = false, failure, isCutOff } = entry;
      return {
        Location: { ...location, remoteNode: location.remoteNode ?? this.#ownId() },
        IsStarted: isStartedHere,
        Failure: failure?.message ?? (isCutOff ? 'the connection to the client closed early' : undefined),
      };
    });
  }

  /** Returns the entry of an instance, which becomes the most recently used one. */
  #touch(id: string): Entry {
    const entry = this.#entries.get(id) ?? {};
    this.#entries.delete(id);
    this.#entries.set(id, entry);
    if (this.#entries.size > MAX_EXECS) this.#entries.delete(this.#entries.keys().next().value ?? id);
    return entry;
  }

  #ownId() {
    const membership = this.#ports.swarm.membership();
    return 'nodeId' in membership ? membership.nodeId : undefined;
  }

  /** Returns the first record that `accepts` selects, or `undefined` if no manager sends one in time. */
  async #queryPeers(
    id: string,
    accepts: (record: PeerRecord) => boolean,
    signal: AbortSignal,
  ): Promise<PeerRecord | undefined> {
    const { swarm, tunnels, clock } = this.#ports;
    const managers = [...(swarm.manager()?.view().find('node', 'has', 'managerStatus') ?? [])];
    const peers = managers.filter(({ ID }) => ID !== this.#ownId());
    if (tunnels === undefined || peers.length === 0) return undefined;
    const finished = new AbortController();
    const query = async (peer: Node) => {
      const openTunnel = (inner: AbortSignal) => tunnels.openTunnel(peer, inner);
      const record = await callNode({ clock, openTunnel }, execRecordMethod, { id }, finished.signal);
      if (!accepts(record)) throw new Error('the manager has not started the instance');
      return record;
    };
    try {
      const deadline = { what: 'asking the managers', timeoutMs: PEER_TIMEOUT_MS, signal };
      return await withTimeout(clock, deadline, () => Promise.any(peers.map(query)));
    } catch {
      signal.throwIfAborted();
      // Each caller turns the lack of a record into an error, whatever its reason.
      return undefined;
    } finally {
      finished.abort();
    }
  }
}
