import { type Clock, messageOf, type Random, RucheError } from '../../base/index.ts';
import {
  certify,
  JoinLimiter,
  type KeyedCertificate,
  type Rate,
  RateLimit,
  roleOfToken,
  trustedRoots,
} from '../../ca/index.ts';
import {
  type Cluster,
  commandOf,
  DEFAULT_DATA_PATH_PORT,
  dataPathAddressOf,
  featureLevelError,
  isClusterEncrypted,
  JOIN_PROBE_NAMES,
  type Node,
  type NodeId,
  type NodeRole,
  newId,
  type PortProber,
  probedMtuProblem,
  rateLimitKey,
  rucheVersionOf,
  type SwarmSpec,
  unicastAddress,
  withProbedMtu,
} from '../../model/index.ts';
import type { ManagerLog } from '../../replication/index.ts';
import { type AgentMessage, type ManagerMessage, RejectionLog, type RemoteManager } from '../../rpc/index.ts';
import { storeError, type Transaction, type View } from '../../store/index.ts';
import { managerError } from '../errors.ts';
import type { Proposer } from '../proposer.ts';
import { withoutImitatedTunnelKeys } from '../tunnel-keys.ts';

/** The limit on join attempts. Each concurrent update of the cluster object causes a retry. */
const MAX_ATTEMPTS = 10;

/**
 * The rate limit on joins per address. The burst is large because a whole site may be behind one NAT address. The limit
 * keeps a single host with a token from filling the cluster state.
 */
const JOIN_RATE: Rate = { burst: 10_000, intervalMs: 1_000 };

export type JoinMessage = Extract<AgentMessage, { kind: 'join' }>;

export interface AdmissionOptions {
  readonly view: View;
  readonly proposer: Pick<Proposer, 'submit'>;
  readonly clock: Clock;
  /** The wall clock, used for certificate validity. */
  readonly wall: Pick<Clock, 'now'>;
  /** Returns this manager's certificate, which it presents to an external CA. */
  readonly credentials?: (() => KeyedCertificate) | undefined;
  readonly random: Random;
  readonly log: ManagerLog;
  /** Returns the managers with which a node can open a session. */
  readonly managers: () => readonly RemoteManager[];
  /** This manager's node and its prober, with which the hosts that join an encrypted cluster test their ports. */
  readonly self?: { readonly nodeId: NodeId; readonly portProber: PortProber | undefined };
  /** Overrides the rate limit on joins per address, for tests. */
  readonly joins?: Rate;
}

/** Handles join requests. A host with a valid token becomes a node with the token's role and receives a certificate. */
export class Admission {
  readonly #options: AdmissionOptions;
  readonly #tokenFailures = new JoinLimiter();
  readonly #joinLimit: RateLimit;
  /** Logs rejected joins and sessions. Repeated rejections are summarized as a count. */
  readonly rejections: RejectionLog;

  constructor(options: AdmissionOptions) {
    const { clock, log, joins = JOIN_RATE } = options;
    this.#options = options;
    this.#joinLimit = new RateLimit(joins);
    this.rejections = new RejectionLog(clock, (event) => log.warn({ ...event }, 'node rejected'));
  }

  /** Stops logging rejections. */
  stop(): void {
    this.rejections.stop();
  }

  /** Returns the root certificate. A joining node checks it against its token's fingerprint before it joins. */
  trust(): ManagerMessage {
    return { kind: 'trust', version: 1, rootCertificate: this.#options.view.cluster()?.Internal.RootCACert ?? '' };
  }

  /**
   * Creates the node, or returns the reason for rejecting it. Never rejects. If the response is lost, the node never
   * connects and is eventually shown as down.
   *
   * @param peerAddress The source address of the request, without a port.
   */
  async join(message: JoinMessage, peerAddress = ''): Promise<ManagerMessage> {
    const { random, log } = this.#options;
    const { Hostname: hostname } = message.description;
    try {
      const nodeId = newId(random) as NodeId;
      for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt++) {
        const { cluster, role } = this.#checkToken(message.token, peerAddress);
        if (role === 'manager' && message.listenProblem !== undefined)
          throw managerError('join-listen-failed', { reason: message.listenProblem });
        const versionError = featureLevelError(cluster.Internal, rucheVersionOf(message.description));
        if (versionError !== undefined) throw versionError;
        if (attempt === 0) this.#checkRateLimit(peerAddress);
        if (isClusterEncrypted(cluster.Spec) && message.probedMtu === undefined)
          return this.#startPortProbe(cluster, message, peerAddress);
        const description = withoutImitatedTunnelKeys(this.#options.view, nodeId, message.description);
        const node = newNode(nodeId, role, { ...message, description, address: message.address ?? peerAddress });
        const response = await this.#admit(cluster, node, message);
        if (response === undefined) continue;
        log.info({ nodeId, hostname, address: peerAddress }, 'node joined');
        return response;
      }
      throw storeError('concurrent-update', { object: 'the cluster' });
    } catch (error) {
      const rejection = error instanceof RucheError ? error : managerError('join-failed');
      if (rejection !== error) log.error({ address: peerAddress, error }, 'failed to handle join request');
      this.rejections.record({ address: peerAddress, hostname }, rejection);
      return {
        kind: 'joinRejected',
        reason:
          rejection.code === 'join-token-invalid' ? 'token' : rejection.code === 'external-ca-failed' ? 'ca' : 'other',
        text: rejection.message,
      };
    }
  }

  /**
   * Starts this manager's part of a probe, and returns the rejection that tells the host to run its own. The host judges
   * the result. One that lies about it only cuts itself off.
   */
  #startPortProbe(cluster: Cluster, message: JoinMessage, peerAddress: string): ManagerMessage {
    const { view, random, log, self } = this.#options;
    const ownNode = self && view.get('node', self.nodeId);
    const address = ownNode && dataPathAddressOf(ownNode);
    const target = unicastAddress(message.dataPathAddress ?? message.address ?? peerAddress);
    if (self?.portProber === undefined || address === undefined || target === undefined)
      throw managerError('join-probe-impossible');
    const shared = { id: newId(random), dataPathPort: cluster.DataPathPort || DEFAULT_DATA_PATH_PORT };
    const peers = [{ name: JOIN_PROBE_NAMES.newNode, address: target }];
    self.portProber
      .probe({ ...shared, transport: 'wireguard', self: JOIN_PROBE_NAMES.manager, peers })
      .catch((error: unknown) =>
        log.warn({ address: target, reason: messageOf(error) }, 'failed to probe a joining node'),
      );
    const text = `the cluster is encrypted, so only a node with overlay networks and WireGuard can join; run: ${commandOf({ Kind: 'check-host' })}`;
    return { kind: 'joinRejected', reason: 'other', text, portProbe: { ...shared, address } };
  }

  /** Validates a join token, and returns the cluster and the role that the token grants. */
  #checkToken(token: string, peerAddress: string): { readonly cluster: Cluster; readonly role: NodeRole } {
    const { view, clock } = this.#options;
    const waitMs = this.#tokenFailures.waitMs(peerAddress, clock.now());
    if (waitMs > 0) throw managerError('join-attempts-too-many', { seconds: Math.ceil(waitMs / 1000) });
    const cluster = view.cluster();
    const role = cluster && roleOfToken(token, cluster);
    if (cluster !== undefined && role !== undefined) return { cluster, role };
    this.#tokenFailures.recordFailure(peerAddress, clock.now());
    throw managerError('join-token-invalid');
  }

  #checkRateLimit(peerAddress: string): void {
    const waitMs = this.#joinLimit.take(rateLimitKey(peerAddress), this.#options.clock.now());
    if (waitMs > 0) throw managerError('joins-too-many', { seconds: Math.ceil(waitMs / 1000) });
  }

  /**
   * Issues the certificate and stores the node. Returns `undefined` if the cluster object changed after the token was
   * checked, because the tokens may have been rotated.
   */
  async #admit(
    cluster: Cluster,
    uncertified: Node,
    { request, probedMtu }: JoinMessage,
  ): Promise<ManagerMessage | undefined> {
    const { proposer, wall, managers, credentials } = this.#options;
    const spec = specAfterJoin(cluster, probedMtu);
    const { certificate, node } = await certify({
      cluster,
      node: uncertified,
      request,
      client: credentials?.(),
      now: wall.now(),
    });
    const { applied } = await proposer.submit(createNodeTransaction(node, cluster, spec), 'request');
    if (!applied) return undefined;
    const { ID: nodeId, Status } = node;
    const address = Status.Addr ?? '';
    const rootCertificates = trustedRoots(cluster);
    const epoch = cluster.Internal.Epoch;
    return { kind: 'joined', epoch, nodeId, address, certificate, rootCertificates, managers: managers() };
  }
}

function newNode(nodeId: NodeId, role: NodeRole, { availability, description, address = '' }: JoinMessage): Node {
  return {
    ID: nodeId,
    // The store sets these fields when it applies the write.
    Version: { Index: 0 },
    CreatedAt: '',
    UpdatedAt: '',
    Spec: { Role: role, Availability: availability },
    Description: description,
    Status: { State: 'unknown', ...(address === '' ? {} : { Addr: address }) },
    Internal: { Revision: 0, Role: role, Membership: 'accepted' },
  };
}

/** Returns the cluster's spec with the path MTU that a new node needs. Throws if that is too low. */
function specAfterJoin({ Spec }: Cluster, probedMtu: number | undefined): SwarmSpec {
  if (probedMtu === undefined || !isClusterEncrypted(Spec)) return Spec;
  const reason = probedMtuProblem(Spec, probedMtu);
  if (reason !== undefined) throw managerError('join-mtu-too-low', { reason });
  return withProbedMtu(Spec, probedMtu);
}

function createNodeTransaction(node: Node, cluster: Cluster, Spec: SwarmSpec): Transaction {
  const lowerMtu = { kind: 'put', table: 'cluster', object: { ...cluster, Spec }, newVersion: true } as const;
  return {
    preconditions: [
      { kind: 'absent', table: 'node', id: node.ID },
      { kind: 'revision', table: 'cluster', id: cluster.ID, revision: cluster.Internal.Revision },
    ],
    changes: [
      { kind: 'put', table: 'node', object: node, newVersion: true },
      ...(Spec === cluster.Spec ? [] : [lowerMtu]),
    ],
  };
}
