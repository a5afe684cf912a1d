import { type Clock, type Random, RucheError } from '../../base/index.ts';
import { certify, GuessLimiter, type Rate, RateLimit, roleOfToken, trustedRoots } from '../../ca/index.ts';
import {
  type Cluster,
  levelRefusal,
  type Node,
  type NodeId,
  type NodeRole,
  newId,
  peerOf,
  rucheVersionOf,
} from '../../model/index.ts';
import type { ManagerLog } from '../../replication/index.ts';
import { type AgentMessage, type ManagerMessage, RefusalLog, type RemoteManager } from '../../rpc/index.ts';
import { storeError, type Transaction, type View } from '../../store/index.ts';
import { managerError } from '../errors.ts';
import type { Proposer } from '../proposer.ts';

/** Each change of the cluster's settings meanwhile takes one. */
const MAX_ATTEMPTS = 10;

/** Nodes that one address may make: a whole site may stand behind it, and one machine with a token must not fill the cluster's state. */
const JOINS: Rate = { burst: 10_000, pauseMs: 1_000 };

export type JoinMessage = Extract<AgentMessage, { kind: 'join' }>;

export interface AdmissionOptions {
  readonly view: View;
  readonly proposer: Pick<Proposer, 'submit'>;
  readonly clock: Clock;
  /** For certificates. */
  readonly wall: Pick<Clock, 'now'>;
  readonly random: Random;
  readonly log: ManagerLog;
  /** Those that a node may have its session with. */
  readonly managers: () => readonly RemoteManager[];
  /** Nodes that one address may make, where a test wants fewer. */
  readonly joins?: Rate;
}

/** Lets machines join: who knows a token becomes a node in its role and gets a certificate. */
export class Admission {
  readonly #options: AdmissionOptions;
  readonly #guesses = new GuessLimiter();
  readonly #joins: RateLimit;
  /** Of machines and nodes that this manager turned away: a flood of them is told of by its number. */
  readonly refusals: RefusalLog;

  constructor(options: AdmissionOptions) {
    const { clock, log, joins = JOINS } = options;
    this.#options = options;
    this.#joins = new RateLimit(joins);
    this.refusals = new RefusalLog(clock, (event) => log.warn({ ...event }, 'node not let in'));
  }

  /** Tells of nobody any more. */
  stop(): void {
    this.refusals.stop();
  }

  /** What a joiner compares with the fingerprint in its token before it tells the token. */
  trust(): ManagerMessage {
    return { kind: 'trust', version: 1, rootCertificate: this.#options.view.cluster()?.Internal.RootCACert ?? '' };
  }

  /**
   * Makes the node, or says why not; `peerAddress` is where the machine asks from, without port. Never rejects. A node whose answer is lost
   * never comes, and shows as down.
   */
  async join(message: JoinMessage, peerAddress = ''): Promise<ManagerMessage> {
    const { random, log } = this.#options;
    const { Hostname: hostname } = message.description;
    try {
      const nodeId = newId(random) as NodeId;
      for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt++) {
        const { cluster, role } = this.#check(message.token, peerAddress);
        if (role === 'manager' && message.listenProblem !== undefined)
          throw managerError('join-manager-deaf', { reason: message.listenProblem });
        const tooOldOrNew = levelRefusal(cluster.Internal, rucheVersionOf(message.description));
        if (tooOldOrNew !== undefined) throw tooOldOrNew;
        if (attempt === 0) this.#count(peerAddress);
        const node = newNode(nodeId, role, { ...message, address: message.address ?? peerAddress });
        const answer = await this.#admit(cluster, node, message.request);
        if (answer === undefined) continue;
        log.info({ nodeId, hostname, address: peerAddress }, 'node joined');
        return answer;
      }
      throw storeError('changed-meanwhile', { object: 'the cluster' });
    } catch (error) {
      const why = error instanceof RucheError ? error : managerError('join-failed');
      if (why !== error) log.error({ address: peerAddress, error }, 'join failed');
      this.refusals.note({ address: peerAddress, hostname }, why);
      return { kind: 'joinRefused', why: why.code === 'join-token-wrong' ? 'token' : 'other', text: why.message };
    }
  }

  /** The cluster that the token is of, and what it makes of a machine. */
  #check(token: string, peerAddress: string): { readonly cluster: Cluster; readonly role: NodeRole } {
    const { view, clock } = this.#options;
    const waitMs = this.#guesses.waitMs(peerAddress, clock.now());
    if (waitMs > 0) throw managerError('join-too-often', { seconds: Math.ceil(waitMs / 1000) });
    const cluster = view.cluster();
    const role = cluster && roleOfToken(token, cluster);
    if (cluster !== undefined && role !== undefined) return { cluster, role };
    this.#guesses.noteFailure(peerAddress, clock.now());
    throw managerError('join-token-wrong');
  }

  #count(peerAddress: string): void {
    const waitMs = this.#joins.take(peerOf(peerAddress), this.#options.clock.now());
    if (waitMs > 0) throw managerError('joins-too-many', { seconds: Math.ceil(waitMs / 1000) });
  }

  /** Nothing when the cluster is not what the token was compared with any more: it may have other tokens by now. */
  async #admit(cluster: Cluster, unlisted: Node, request: string): Promise<ManagerMessage | undefined> {
    const { proposer, wall, managers } = this.#options;
    const { certificate, node } = await certify({ cluster, node: unlisted, request, now: wall.now() });
    const { applied } = await proposer.submit(birthOf(node, cluster), 'request');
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
    // Stamped by the store as it applies.
    Version: { Index: 0 },
    CreatedAt: '',
    UpdatedAt: '',
    Spec: { Role: role, Availability: availability },
    Description: description,
    Status: { State: 'unknown', ...(address === '' ? {} : { Addr: address }) },
    Internal: { Revision: 0, Role: role, Membership: 'accepted' },
  };
}

function birthOf(node: Node, { ID: id, Internal: { Revision: revision } }: Cluster): Transaction {
  return {
    preconditions: [
      { kind: 'absent', table: 'node', id: node.ID },
      { kind: 'revision', table: 'cluster', id, revision },
    ],
    changes: [{ kind: 'put', table: 'node', object: node, newVersion: true }],
  };
}
