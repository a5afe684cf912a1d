import { type Agent, agentError, createAgent, type ToldOfCluster } from '../../agent/index.ts';
import { type Instant, messageOf } from '../../base/index.ts';
import type { ContainerLogOptions, ContainerLogRecord } from '../../engine/index.ts';
import type { Manager, NewCertificate } from '../../manager/index.ts';
import type { ClusterId, NodeId, NodeRole, Task } from '../../model/index.ts';
import { agentTransport, certificateRenew, type Peers, type RemoteManager, rpcError } from '../../rpc/index.ts';
import type { Commit, Transaction } from '../../store/index.ts';
import { withPort } from '../address.ts';
import type { MemberContext } from '../context.ts';
import { nodeError } from '../errors.ts';
import { Renewer } from '../identity/certificate-renewer.ts';
import { NodeIdentity } from '../identity/node-identity.ts';
import { judgeAsNode } from '../identity/peer-authorization.ts';
import { openPeers } from '../identity/peers.ts';
import { fetchImage, serveImages } from '../images/image-exchange.ts';
import { ImageSearch } from '../images/image-search.ts';
import { AgentWay, AskPace } from './agent-transport.ts';
import { attachmentsOf } from './attachments.ts';
import { isTokenOf, managerAt } from './join.ts';
import { KnownManagers, managerAddress } from './known-managers.ts';
import { ManagerPart } from './manager-component.ts';
import type { Member } from './member-file.ts';
import { asConfigured, dataPathOf, withInternal } from './node-description.ts';
import { RoleFollower } from './role-reconciler.ts';
import { resign, resignElsewhere } from './role-requests.ts';
import { serveNodes } from './rpc-handlers.ts';
import type { SwarmDirectory } from './swarm-directory.ts';
import { remoteTaskOutput } from './task-logs.ts';
import { agentBasics, endTasks } from './teardown.ts';
import { waitUntil } from './wait.ts';

export interface MemberHooks {
  readonly onCommit: (commit: Commit) => void;
  readonly onSession: () => void;
  /** The cluster does not know the node any more. */
  readonly onRemoved: (reason: string) => void;
  /** Writes down what the node is now; it is durable when this resolves. */
  readonly keep: (member: Member) => Promise<void>;
}

export interface LiveMemberOptions extends MemberHooks {
  readonly context: MemberContext;
  readonly directory: SwarmDirectory;
  readonly member: Member;
  /** The first entry of the swarm that this node begins. */
  readonly first?: Transaction | undefined;
  /** Of a manager whose keys are locked. */
  readonly unlockKey?: string | undefined;
}

/** What a node knows of how it takes part in its swarm, for those who watch over it. */
export interface MemberReport {
  readonly nodeId: NodeId;
  readonly clusterId: ClusterId;
  /** What the cluster counts on. */
  readonly role: NodeRole;
  /** Why no manager holds a session of its agent; `undefined` while one does. */
  readonly sessionProblem: string | undefined;
  /** Once its part as a manager has started. */
  readonly manager: Manager | undefined;
  /** Whether that has all that the cluster knows, and not a state of long ago. */
  readonly isCurrent: boolean;
  readonly certificateUntil: Instant;
  /** PEM, those that it trusts. */
  readonly rootCertificates: readonly string[];
}

/** What the manager that a node is told to return to may take to let it in, ms. */
const RETURN_TIMEOUT_MS = 15_000;

/**
 * A node while it is a member of a swarm: its agent, its connections, and as long as it is a manager that part. What the cluster says of its
 * role and its certificate it follows by itself.
 */
export class LiveMember {
  readonly #options: LiveMemberOptions;
  readonly #identity: NodeIdentity;
  readonly #known: KnownManagers;
  readonly #peers: Peers;
  readonly #way: AgentWay;
  readonly #renewer: Renewer;
  readonly #roles: RoleFollower;
  readonly #search: ImageSearch;
  readonly #askPace = new AskPace();
  #member: Member;
  #agent: Agent | undefined;
  /** For the renewer, as the cluster said last. */
  #wanted: Parameters<Renewer['told']> | undefined;
  #onTold: (() => void) | undefined;
  #hasConnected = false;
  #isRemoved = false;
  #isEnding = false;

  private constructor(options: LiveMemberOptions, identity: NodeIdentity) {
    const { context, member } = options;
    const { clock, wall, random } = context;
    this.#options = options;
    this.#identity = identity;
    this.#member = member;
    this.#known = new KnownManagers(member.nodeId, member.managers, random);
    this.#peers = openPeers(context, {
      nodeId: member.nodeId,
      identity: () => identity.identity(),
      roots: () => identity.roots(),
      judge: judgeAsNode(() => this.#knowledge(), identity.facts.clusterId, wall),
      learn: async () => await this.#part?.learn(),
      addressOf: (nodeId) =>
        managerAddress(
          this.manager?.view().get('node', nodeId),
          this.#known.addressOf(nodeId),
          this.#part?.isCurrent === true,
        ),
    });
    this.#way = new AgentWay({
      manager: () => this.manager,
      ownAddress: member.advertiseHost,
      schedule: context.schedule,
      remote: agentTransport({ peers: this.#peers, clock, random, manager: () => this.#known.next() }),
      hasOthers: () => this.#known.hasOthers,
    });
    this.#renewer = new Renewer({ ...context, identity, ask: (request) => this.#askForCertificate(request) });
    this.#roles = new RoleFollower({
      context,
      directory: options.directory,
      identity,
      peers: this.#peers,
      known: this.#known,
      member: () => this.#member,
      keep: (change) => this.#keep(change),
      startManager: (start) =>
        ManagerPart.start(context, {
          ...start,
          directory: options.directory,
          identity,
          peers: this.#peers,
          keep: (change) => this.#keep(change),
          onCommit: options.onCommit,
          onForbidden: (by) => this.#ask(by),
        }),
      // What could not be renewed for want of a leader.
      onCurrent: () => this.#part && this.#renewer.look(),
      onDismissed: () => this.#wanted && this.#renewer.told(...this.#wanted),
    });
    serveNodes(this.#peers, context, () => this.manager);
    const own = { ...context, ...context.node, nodeId: member.nodeId, peers: this.#peers };
    this.#search = new ImageSearch({ ...own, workers: () => this.#workers() });
    serveImages(this.#peers, { ...context.node, search: this.#search }, () => this.manager);
    identity.onChange((isRenewed) => this.#renewed(isRenewed));
    const others = { peers: this.#peers, others: () => this.#known.inTurn(), manager: () => this.#deciding };
    context.node.useAttachments?.(attachmentsOf({ ...context, ...others, nodeId: member.nodeId }));
  }

  /** Leaves nothing running when it rejects. A worker needs no manager: it runs what it had, and looks for one. */
  static async start(options: LiveMemberOptions): Promise<LiveMember> {
    const { context, directory, member, first, unlockKey, onSession, onRemoved } = options;
    const basics = await agentBasics(context, directory);
    const live = new LiveMember(options, await NodeIdentity.open(directory.keyFile, context.random, unlockKey));
    try {
      await live.#roles.begin(first);
      if (member.isSurvivor === true) await live.#keep({ isSurvivor: false });
      const agent = createAgent({
        ...basics,
        nodeId: member.nodeId,
        address: member.isAddressSeen === true ? undefined : member.advertiseHost,
        transport: live.#way,
        describeMore: (described) => {
          const { tlsInfo: TLSInfo } = live.#identity;
          const own = { ...asConfigured(context.configuration, described), ...(TLSInfo && { TLSInfo }) };
          const { advertiseHost, advertisePort, dataPathHost } = member;
          return withInternal(own, {
            version: context.version,
            managerAddress: withPort(advertiseHost, advertisePort),
            dataPath: dataPathOf(advertiseHost, dataPathHost),
            network: context.node.network,
          });
        },
        fetchImage: (reference, signal) =>
          fetchImage(
            { ...context, ...context.node, nodeId: member.nodeId, peers: live.#peers, search: live.#search },
            live.#known.inTurn(),
            reference,
            signal,
          ),
        onSession: () => {
          live.#hasConnected = true;
          onSession();
        },
        onTold: (told) => live.#told(told),
        onRemoved: (reason) => {
          live.#isRemoved = true;
          live.#onTold?.();
          onRemoved(reason);
        },
      });
      await agent.start();
      live.#agent = agent;
    } catch (error) {
      await live.#endControl();
      await live.#disconnect();
      throw error;
    }
    live.#renewer.look();
    return live;
  }

  get member(): Member {
    return this.#member;
  }

  /** Whether the agent has had a session with a manager since this member started. */
  get hasConnected(): boolean {
    return this.#hasConnected;
  }

  /** That its keys are locked with. */
  get unlockKey(): string | undefined {
    return this.#identity.keys.lock?.unlockKey;
  }

  /** While this node is one. */
  get manager(): Manager | undefined {
    return this.#part?.manager;
  }

  /** The cluster has made a worker of this manager, which it becomes as soon as its part in managing has ended. */
  get isDemoted(): boolean {
    return this.#roles.toldRole === 'worker' && this.#member.role === 'manager';
  }

  /** What the cluster counts on, also before its manager part has started. */
  get role(): NodeRole {
    return this.#roles.toldRole === 'manager' ? 'manager' : this.#member.role;
  }

  /** All of the cluster, as last told. */
  get managers(): readonly RemoteManager[] {
    return this.#known.all;
  }

  report(): MemberReport {
    const { nodeId, clusterId, validUntil: certificateUntil } = this.#identity.facts;
    return {
      nodeId,
      clusterId,
      role: this.role,
      sessionProblem: this.#agent === undefined ? 'its agent is starting' : this.#agent.sessionProblem,
      manager: this.manager,
      isCurrent: this.#part?.isCurrent === true,
      certificateUntil,
      rootCertificates: this.#identity.roots(),
    };
  }

  /** The output of a task, wherever in the cluster it runs. Rejects, with a text for people, where its node can't be reached. */
  async *taskLogs(task: Task, options: ContainerLogOptions, signal: AbortSignal): AsyncGenerator<ContainerLogRecord> {
    const { ID: taskId, NodeID: nodeId } = task;
    const { manager } = this;
    if (this.#agent === undefined) throw agentError('agent-stopped');
    const holder = nodeId && manager?.holderOf(nodeId);
    if (manager === undefined || nodeId === undefined || nodeId === this.#member.nodeId)
      yield* this.#agent.logs(taskId, options, signal);
    else if (holder === undefined || holder === this.#member.nodeId)
      yield* manager.dispatcher.taskLogs(nodeId, taskId, options, signal);
    else yield* remoteTaskOutput(this.#peers, holder, { nodeId, taskId, options }, signal);
  }

  /** Whether it has a session with no manager, and this token is one of its own swarm. */
  hasLostManagers(token: string): boolean {
    return !this.#hasSession && this.#part?.isCurrent !== true && isTokenOf(token, this.#identity.roots());
  }

  get #hasSession(): boolean {
    return this.report().sessionProblem === undefined;
  }

  /** Goes to the manager at an address, as the node that it is. Rejects where none of its swarm is there; with `join-timeout` it goes on trying. */
  async returnTo(address: string, signal: AbortSignal): Promise<void> {
    const { context } = this.#options;
    const found = await managerAt(address, this.#identity, context, signal);
    const managers = [found, ...this.#known.all.filter(({ nodeId }) => nodeId !== found.nodeId)];
    this.#known.learn(managers);
    this.#part?.noteManagers(managers);
    await this.#keep({ managers });
    this.#known.prefer(found.nodeId);
    this.#way.goElsewhere('this node was told where a manager is');
    const end = await waitUntil({
      clock: context.clock,
      timeoutMs: RETURN_TIMEOUT_MS,
      signal,
      isSo: () => this.#hasSession || this.#isRemoved,
      watch: (look) => {
        this.#onTold = look;
        return () => {
          this.#onTold = undefined;
        };
      },
    });
    signal.throwIfAborted();
    if (this.#isRemoved) throw nodeError('node-removed');
    if (end === 'late') throw nodeError('join-timeout');
  }

  /** Ends this process's part; tasks run on. */
  async stop(): Promise<void> {
    this.#isEnding = true;
    this.#roles.hold();
    await this.#agent?.stop();
    await this.#endControl();
    await this.#disconnect();
  }

  /** Ends all tasks as well. What decides goes first: nothing may be assigned any more while tasks are taken down. */
  async leave(): Promise<void> {
    this.#isEnding = true;
    this.#roles.hold();
    await this.#resign();
    await this.#endControl();
    if (this.#agent !== undefined) await endTasks(this.#agent, this.#options.context);
    await this.#disconnect();
  }

  async #resign(): Promise<void> {
    const { context } = this.#options;
    if (this.role !== 'manager' || !this.#known.hasOthers) return;
    if (this.manager !== undefined) await resign(this.manager, context);
    else await resignElsewhere(this.#peers, this.#known.others, context);
  }

  async #endControl(): Promise<void> {
    this.#isEnding = true;
    this.#renewer.stop();
    await this.#roles.stop();
  }

  /** Comes last: who stops has last words. */
  async #disconnect(): Promise<void> {
    this.#options.context.node.useAttachments?.(undefined);
    const closed = this.#part?.closeDoor();
    this.#peers.close('this node is stopping');
    await Promise.all([closed, this.#search.close()]);
  }

  #workers(): readonly NodeId[] {
    return [...(this.manager?.view().list('node') ?? [])]
      .filter(({ Internal }) => Internal.Role === 'worker')
      .map(({ ID }) => ID);
  }

  #knowledge() {
    if (this.#member.role === 'worker') return undefined;
    // A survivor lets none of the former managers in while it starts.
    const isCurrent = this.#part?.isCurrent ?? this.#member.isSurvivor === true;
    return { store: this.manager?.view(), isCurrent, isSettling: this.#part?.isSettling === true };
  }

  get #part(): ManagerPart | undefined {
    return this.#roles.part;
  }

  /** This node's manager, unless others know better. */
  get #deciding(): Manager | undefined {
    return this.#part?.isCurrent === true || !this.#known.hasOthers ? this.manager : undefined;
  }

  #askForCertificate(request: string): Promise<NewCertificate> {
    const own = this.#deciding;
    if (own !== undefined) return own.certificates.renew(this.#member.nodeId, request, this.#identity.facts);
    const target = this.#known.next();
    if (target === undefined) throw rpcError('peer-unreachable', { reason: 'this node knows of no manager' });
    return this.#peers.call(target, certificateRenew, { request });
  }

  #renewed(isRenewed: boolean): void {
    this.#part?.renew(this.#identity, isRenewed);
    if (!isRenewed) {
      // `docker swarm ca --rotate` waits until all nodes show whom they trust.
      this.#agent?.checkDescription();
      this.#renewer.look();
      return;
    }
    this.manager?.certificates.noteSeen(this.#identity.facts);
    // Its sessions begin with its description, which names the issuer.
    this.#peers.renew();
    this.#way.reopen('this node has a new certificate');
    this.#roles.follow();
  }

  #told({ managers, role, trust, level, epoch }: ToldOfCluster): void {
    if (this.#isEnding) return;
    const warn = (event: string) => (error: unknown) =>
      this.#options.context.log.warn({ error: messageOf(error) }, event);
    if (this.#known.learn(managers)) {
      this.#part?.noteManagers(managers);
      this.#keep({ managers }).catch(warn('managers not written down'));
    }
    // A manager has it from its own state.
    if (this.#member.role === 'worker' && level !== undefined && level.featureLevel !== this.#member.featureLevel) {
      const { featureLevel, featureVersion } = level;
      const since = featureVersion !== undefined && { featureVersion };
      this.#keep({ featureLevel, ...since }).catch(warn('feature level not written down'));
    }
    this.#identity.trust(trust?.rootCertificates ?? []).catch(warn('root certificates not written down'));
    this.#wanted = [role, trust?.wantedIssuer];
    // One that manages still would ask itself, and those who took its role would not know the answer.
    if (role === 'manager' || this.#part === undefined) this.#renewer.told(...this.#wanted);
    this.#roles.told(role, epoch);
    this.#onTold?.();
  }

  /**
   * For this manager the node is none: it may go on as the survivor of a cluster that others, this one among them, take for theirs still. Its word
   * reaches the node by its agent, for which the later epoch counts.
   */
  #ask(manager: NodeId): void {
    if (this.#isEnding || !this.#askPace.take(this.#options.context.clock.now())) return;
    this.#known.prefer(manager);
    this.#way.goElsewhere('another manager takes this node for no manager');
  }

  #keep(change: Partial<Member>): Promise<void> {
    this.#member = { ...this.#member, ...change };
    return this.#options.keep(this.#member);
  }
}
