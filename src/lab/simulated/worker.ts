import {
  type AgentLog,
  AssignmentCache,
  type AssignmentMarks,
  type SessionClusterInfo,
  SessionLoop,
  StatusOutbox,
} from '../../agent/index.ts';
import type { StoredIdentity } from '../../ca/index.ts';
import {
  type EndpointRecord,
  endpointRecordKey,
  type NodeDescription,
  type NodeId,
  type ServiceId,
} from '../../model/index.ts';
import {
  CertificateRenewer,
  KnownManagers,
  type NodeEnvironment,
  openPeers,
  rootAuthorizer,
} from '../../node/index.ts';
import {
  type AgentConnection,
  type Assignments,
  agentTransport,
  certificateRenew,
  type LogOptions,
  type LogRecord,
  type Peers,
  type RecordDecoder,
  type RemoteManager,
  rpcError,
} from '../../rpc/index.ts';
import { simulatedAddress, simulatedHostname } from '../plan/simulated.ts';
import { SimulatedIdentity } from './identity.ts';
import { SimulatedKernel } from './kernel.ts';
import { SimulatedTasks } from './tasks.ts';

/** What a simulated worker needs to return as the same node after its process has restarted. */
export interface SavedWorker {
  readonly number: number;
  readonly identity: StoredIdentity;
  readonly managers: readonly RemoteManager[];
}

/** The dependencies that the workers of one process share. */
export interface WorkerContext extends NodeEnvironment {
  readonly log: AgentLog;
  readonly describe: (number: number) => NodeDescription;
  /** Resolves when it is a worker's turn to connect to a manager. */
  readonly waitToConnect: () => Promise<void>;
  readonly save: (worker: SavedWorker) => void;
  readonly ingressServices: Set<ServiceId>;
  readonly recordDecoder: RecordDecoder;
}

const ignore = () => undefined;
/** A simulated worker has no state file. */
const NO_MARKS: AssignmentMarks = {
  markAll: ignore,
  markHead: ignore,
  markTask: ignore,
  markTemplate: ignore,
  markEndpointRecord: ignore,
};

/** The workers of a process share their records. They also share the keys, which would take most of their memory. */
const recordKeys = new WeakMap<EndpointRecord, string>();

function sharedKeyOf(record: EndpointRecord): string {
  const known = recordKeys.get(record);
  if (known !== undefined) return known;
  const key = endpointRecordKey(record);
  recordKeys.set(record, key);
  return key;
}

/** A worker that runs the agent's session protocol over mutual TLS, with a simulated engine and kernel. */
export class SimulatedWorker {
  readonly kernel: SimulatedKernel;
  readonly tasks: SimulatedTasks;
  state: 'connecting' | 'connected' | 'removed' = 'connecting';
  /** The number of sessions that have been opened. */
  sessionCount = 0;
  readonly #context: WorkerContext;
  readonly #number: number;
  readonly #identity: SimulatedIdentity;
  readonly #managers: KnownManagers;
  readonly #peers: Peers;
  readonly #renewer: CertificateRenewer;
  readonly #sessions: SessionLoop;
  readonly #assignments = new AssignmentCache(NO_MARKS, () => false, sharedKeyOf);
  readonly #firstSession = Promise.withResolvers<void>();
  #connection: AgentConnection | undefined;
  /** The manager of the latest connection. */
  #manager: NodeId | undefined;
  /** The bytes received on earlier connections. */
  #earlierBytes = 0;

  constructor(context: WorkerContext, { number, identity: stored, managers }: SavedWorker) {
    const { clock, wall, random, log } = context;
    const outbox = new StatusOutbox();
    const identity = new SimulatedIdentity(stored, (isRenewed) => this.#onIdentityChanged(isRenewed));
    const { nodeId } = identity.certificateInfo;
    this.#context = context;
    this.#number = number;
    this.#identity = identity;
    this.kernel = new SimulatedKernel(context.ingressServices);
    this.tasks = new SimulatedTasks({ clock, random, outbox });
    this.#managers = new KnownManagers(nodeId, managers, random);
    this.#peers = openPeers(context, {
      nodeId,
      identity: () => identity.identity(),
      roots: () => identity.roots(),
      authorize: rootAuthorizer(identity.certificateInfo.clusterId, wall),
      addressOf: (id) => this.#managers.addressOf(id),
    });
    this.#renewer = new CertificateRenewer({
      ...context,
      identity,
      requestCertificate: (request) => {
        const target = this.#managers.next();
        if (target === undefined) throw rpcError('peer-unreachable', { reason: 'no manager is known to this node' });
        return this.#peers.call(target, certificateRenew, { request });
      },
    });
    const chooseManager = (suggested?: NodeId) => {
      this.#manager = this.#managers.next(suggested);
      return this.#manager;
    };
    const transport = agentTransport({ ...context, peers: this.#peers, manager: chooseManager });
    this.#sessions = new SessionLoop({
      nodeId,
      // A simulated worker never reboots.
      bootId: nodeId,
      address: simulatedAddress(number),
      clock,
      random,
      log,
      outbox,
      transport: { connect: async (signal, suggested) => this.#track(await transport.connect(signal, suggested)) },
      describe: async () => {
        // The session loop describes the node before it starts the timeout for connecting.
        if (this.state === 'connecting') await context.waitToConnect();
        return { ...context.describe(number), TLSInfo: identity.tlsInfo };
      },
      fence: () => this.#assignments.fence,
      recordDigests: () => this.#assignments.recordDigests(),
      assign: (assignments) => this.#assign(assignments),
      waitForApplied: () => Promise.resolve(),
      onDrained: (ids) => {
        for (const id of ids) this.tasks.onDrained(id);
      },
      readLogs: (_taskId, options) => this.#logs(options),
      willRestart: () => true,
      onOpened: () => {
        this.state = 'connected';
        this.sessionCount++;
        this.tasks.onSessionOpened();
        this.#firstSession.resolve();
      },
      onClusterInfo: (info) => this.#onClusterInfo(info),
      onLost: (reason, wasMoved) => {
        this.state = 'connecting';
        if (wasMoved) return;
        log.warn({ hostname: simulatedHostname(number), manager: this.#manager, reason }, 'session lost');
      },
      onRemoved: () => {
        this.state = 'removed';
        this.#renewer.stop();
        this.#peers.close('this node was removed');
        for (const id of this.#assignments.tasks.keys()) this.tasks.remove(id);
        this.#firstSession.resolve();
      },
    });
  }

  /** Runs the worker until its node is removed. Resolves when it has opened its first session. */
  start(): Promise<void> {
    const running = this.#sessions.run(new AbortController().signal);
    return Promise.race([running, this.#firstSession.promise]);
  }

  /** The size of all session messages received so far, without framing and TLS overhead. */
  get receivedBytes(): number {
    return this.#earlierBytes + (this.#connection?.receivedBytes?.() ?? 0);
  }

  #track(connection: AgentConnection): AgentConnection {
    this.#earlierBytes = this.receivedBytes;
    this.#connection = connection;
    return connection;
  }

  #assign(assignments: Assignments): 'acknowledge' | 'more' | 'needComplete' | 'stale' {
    const decision = this.#assignments.apply(assignments);
    if (decision.kind === 'duplicate') return 'acknowledge';
    if (decision.kind !== 'apply') return decision.kind;
    this.kernel.apply(assignments);
    for (const task of assignments.tasks) this.tasks.assign(task);
    for (const id of decision.removed) this.tasks.remove(id);
    return decision.isLast ? 'acknowledge' : 'more';
  }

  async *#logs({ stdout }: LogOptions): AsyncGenerator<readonly LogRecord[]> {
    if (!stdout) return;
    const text = `This task has no output, because ${simulatedHostname(this.#number)} is a simulated worker.\n`;
    yield [{ stream: 'stdout', at: new Date(this.#context.wall.now()).toISOString(), bytes: Buffer.from(text) }];
  }

  #onClusterInfo({ managers, role, trust }: SessionClusterInfo): void {
    if (this.#managers.update(managers)) this.#save();
    this.#identity.trust(trust?.rootCertificates ?? []);
    this.#renewer.setDesired(role, trust?.desiredIssuer);
  }

  #onIdentityChanged(isRenewed: boolean): void {
    this.#save();
    if (isRenewed) this.#peers.renew();
    else this.#sessions.checkDescription();
  }

  #save(): void {
    this.#context.save({ number: this.#number, identity: this.#identity.identity(), managers: this.#managers.all });
  }
}
