import type { Duplex } from 'node:stream';
import {
  type Agent,
  agentError,
  type CheckVolume,
  createAgent,
  type ProbeCounts,
  type SessionClusterInfo,
  type StandIn,
  type StandInRequest,
  type TaskImage,
} from '../../agent/index.ts';
import { dnsChallengeMethod, examinationMethod, type ImagesPort } from '../../api/index.ts';
import { type Instant, messageOf, waitUntil, withTimeout } from '../../base/index.ts';
import type { ImageResolver } from '../../control/index.ts';
import type { ContainerLogBatch, ContainerLogOptions } from '../../engine/index.ts';
import type { History, HistoryHealth } from '../../history/index.ts';
import type { ImageSource } from '../../images/index.ts';
import type { IngressProxy, ServiceTraffic } from '../../ingress/index.ts';
import type { Manager } from '../../manager/index.ts';
import type {
  ClusterId,
  DnsChallenge,
  Node,
  NodeExamination,
  NodeId,
  NodeQuery,
  NodeRole,
  OwnHealth,
  Task,
} from '../../model/index.ts';
import { hostRanges } from '../../network/index.ts';
import { callNode, type RemoteManager } from '../../rpc/index.ts';
import type { Commit, Transaction } from '../../store/index.ts';
import { withPort } from '../address.ts';
import type { DiskReport } from '../disk/disk-monitor.ts';
import { nodeError } from '../errors.ts';
import { CertificateRenewer } from '../identity/certificate-renewer.ts';
import { NodeIdentity } from '../identity/node-identity.ts';
import type { MemberContext } from '../member-context.ts';
import { createIngressProxy, withIngressProxy } from '../runtime/ingress.ts';
import { NamespaceProber } from '../runtime/prober/namespace-prober.ts';
import type { UsageExchange } from '../usage/exchange.ts';
import type { UsageReading } from '../usage/sampler.ts';
import { taskUsageReader } from '../usage/task-usage.ts';
import { requestAncestryProof, withAncestryProof } from './ancestry.ts';
import { type AcceptTunnel, openApiTunnel, openViewerTunnel, serveApiTunnels } from './api-tunnels.ts';
import { createAttachmentClient } from './attachments.ts';
import { requestRenewal } from './certificate-requests.ts';
import { awaitHandover, queryHandover } from './handover.ts';
import { isTokenOf } from './join.ts';
import { ManagerComponent } from './manager-component.ts';
import { MemberConnections } from './member-connections.ts';
import type { MemberFile } from './member-file.ts';
import { MemberImages } from './member-images.ts';
import { MemberMonitors } from './member-monitors.ts';
import { applyConfiguration, dataPathOf, withInternal, withLastResult } from './node-description.ts';
import { RoleReconciler } from './role-reconciler.ts';
import { announceLeave, resign, resignViaPeers } from './role-requests.ts';
import { registerManagerHandlers } from './rpc-handlers.ts';
import type { SwarmDirectory } from './swarm-directory.ts';
import { remoteTaskLogs } from './task-logs.ts';
import { commonAgentOptions, stopAllTasks } from './teardown.ts';

export interface MemberHooks {
  readonly onCommit: (commit: Commit) => void;
  readonly onSession: () => void;
  readonly onTunnel: AcceptTunnel;
  /** Called when the node has been removed from the cluster. */
  readonly onRemoved: (reason: string) => void;
  /** Writes the member file. The write is durable when the promise resolves. */
  readonly persist: (member: MemberFile) => Promise<void>;
}

export interface ActiveMemberOptions extends MemberHooks {
  readonly context: MemberContext;
  readonly directory: SwarmDirectory;
  readonly member: MemberFile;
  /** The first Raft entry, if this node is bootstrapping a new swarm. */
  readonly bootstrap?: Transaction | undefined;
  /** Required if the manager's keys are locked. */
  readonly unlockKey?: string | undefined;
}

/** A node's membership status, for metrics and readiness checks. */
export interface MemberReport {
  readonly nodeId: NodeId;
  readonly clusterId: ClusterId;
  /** The role that the cluster expects of this node. */
  readonly role: NodeRole;
  /** Why the agent has no session with a manager, or `undefined` if it has one. */
  readonly sessionProblem: string | undefined;
  /** Absent while the agent starts. */
  readonly probeCounts?: ProbeCounts | undefined;
  /** Set once the manager component has started. */
  readonly manager: Manager | undefined;
  readonly history?: HistoryHealth | undefined;
  /** Whether the manager's store is up to date with the cluster. */
  readonly isCurrent: boolean;
  readonly certificateExpiry: Instant;
  /** The trusted root certificates, in PEM format. */
  readonly rootCertificates: readonly string[];
  readonly disk?: DiskReport | undefined;
  readonly growth?: Pick<MemberMonitors['growth'], 'diskGrowth' | 'volumeSizes'>;
  /** Reads the resource counters of the node and its tasks. */
  readonly readUsage?: () => Promise<UsageReading>;
  /** Reads the request counters of the node's HTTP proxy. */
  readonly readTraffic?: () => Promise<readonly ServiceTraffic[]>;
}

/** How long `rejoin` waits for a session with a manager. */
const REJOIN_TIMEOUT_MS = 15_000;
/** How long a node may take to respond to a query about its tasks, in addition to the time that they get. */
const EXAMINATION_MARGIN_MS = 5_000;

/**
 * A running swarm member. It starts and stops the member's parts in order, and passes the cluster's updates to them. The
 * parts are the agent, the connections, the image exchange, the monitors, the certificate renewer and the role
 * reconciler, which runs the manager component.
 */
export class ActiveMember {
  readonly #options: ActiveMemberOptions;
  readonly #identity: NodeIdentity;
  readonly #connections: MemberConnections;
  readonly #renewer: CertificateRenewer;
  readonly #roles: RoleReconciler<ManagerComponent>;
  readonly #images: MemberImages;
  readonly #monitors: MemberMonitors;
  #member: MemberFile;
  #agent: Agent | undefined;
  #proxy: IngressProxy | undefined;
  /** The latest desired role and issuer from the cluster, for the certificate renewer. */
  #desiredCertificate: Parameters<CertificateRenewer['setDesired']> | undefined;
  #onClusterUpdate: (() => void) | undefined;
  #hasConnected = false;
  /** The epoch of the cluster, according to the last session. */
  #epoch: number | undefined;
  #hasBeenWorker: boolean;
  #isRemoved = false;
  #isStopping = false;
  #isHostShuttingDown = false;

  private constructor(options: ActiveMemberOptions, identity: NodeIdentity) {
    const { context, member } = options;
    this.#options = options;
    this.#identity = identity;
    this.#member = member;
    this.#hasBeenWorker = member.role === 'worker';
    const connections = new MemberConnections({
      context,
      identity,
      member: () => this.#member,
      component: () => this.#component,
      persist: (change) => this.#persist(change),
    });
    const { peers, knownManagers } = connections;
    this.#connections = connections;
    this.#renewer = new CertificateRenewer({
      ...context,
      identity,
      requestCertificate: (request) => requestRenewal(connections, member.nodeId, identity, request),
    });
    this.#roles = new RoleReconciler({
      context,
      directory: options.directory,
      identity,
      peers,
      knownManagers,
      member: () => this.#member,
      persist: (change) => this.#persist(change),
      startManager: (start) =>
        ManagerComponent.start(context, {
          ...start,
          directory: options.directory,
          identity,
          peers,
          persist: (change) => this.#persist(change),
          imageResolver: this.imageResolver,
          onCommit: (commit) => {
            options.onCommit(commit);
            this.#images.onCommit(commit);
          },
          taskLogs: (...request) => this.taskLogs(...request),
          readTaskUsage: taskUsageReader(context.wall, context.configuration, (...request) =>
            this.usage.query(...request),
          ),
          examineNode: (...call) => this.examineNode(...call),
          publishChallenge: (...call) => this.#publishChallenge(...call),
          onForbidden: (by) => {
            if (!this.#isStopping) connections.reconnectTo(by);
          },
        }),
      onCurrent: () => {
        // Retry a renewal that failed because there was no leader.
        if (this.#component !== undefined) this.#renewer.check();
        this.#images.onCurrent();
      },
      onDemoted: () => this.#desiredCertificate && this.#renewer.setDesired(...this.#desiredCertificate),
    });
    registerManagerHandlers(peers, context, () => this.manager);
    serveApiTunnels(peers, member.nodeId, options.onTunnel);
    this.#images = new MemberImages({
      context,
      nodeId: member.nodeId,
      connections,
      directory: options.directory.imageDirectory,
      isWorker: () => this.role === 'worker',
    });
    this.#monitors = new MemberMonitors({
      context,
      nodeId: member.nodeId,
      connections,
      usageDirectory: options.directory.usageDirectory,
      readTraffic: async () => (await this.#proxy?.readTraffic()) ?? [],
      agent: () => this.#agent,
    });
    identity.onChange((isRenewed) => this.#handleIdentityChange(isRenewed));
    const others = {
      peers,
      others: () => knownManagers.rotated(),
      manager: () => connections.authoritativeManager,
    };
    context.node.useAttachments?.(createAttachmentClient({ ...context, ...others, nodeId: member.nodeId }));
  }

  /**
   * Starts the member, and leaves nothing running if it rejects. A worker starts without a reachable manager: it keeps
   * running its tasks while it tries to connect.
   */
  static async start(options: ActiveMemberOptions): Promise<ActiveMember> {
    const { context, directory, member, bootstrap, unlockKey, onSession, onRemoved } = options;
    const agentOptions = await commonAgentOptions(context, directory);
    const active = new ActiveMember(options, await NodeIdentity.open(directory.keyFile, context.random, unlockKey));
    try {
      await active.#roles.start(bootstrap);
      if (member.forceNewCluster === true) await active.#persist({ forceNewCluster: false });
      const disk = await active.#monitors.watchDisk(active.#images);
      const proxy = createIngressProxy(context, context.node.network, () => active.#agent?.checkDescription());
      await active.#monitors.watchDevices();
      // These settings can change, so they are read again for each description.
      const readHostNetwork = withLastResult(
        () => ({ ranges: hostRanges(), dataPath: dataPathOf(member.advertiseHost, member.dataPathHost) }),
        (error) => context.log.warn({ reason: messageOf(error) }, "failed to read the host's network settings"),
      );
      const agent = createAgent({
        ...agentOptions,
        network: withIngressProxy(context.node.network, proxy),
        prober: new NamespaceProber(),
        onCertificates: (update) => proxy.updateCertificates(update),
        nodeId: member.nodeId,
        address: member.usesObservedAddress === true ? undefined : member.advertiseHost,
        transport: active.#connections.transport,
        extendDescription: (described) => {
          const { tlsInfo: TLSInfo } = active.#identity;
          const description = { ...applyConfiguration(context.configuration, described), ...(TLSInfo && { TLSInfo }) };
          const { advertiseHost, advertisePort } = member;
          return withInternal(description, {
            version: context.version,
            managerAddress: withPort(advertiseHost, advertisePort),
            ...readHostNetwork(),
            network: context.node.network,
            diskPressure: disk.monitor.report.pressure,
            diskGrowth: active.#monitors.growth.diskGrowth,
            conditions: active.#monitors.conditions,
            unreachablePeers: active.#monitors.unreachablePeers,
            proxy: proxy.report,
            hasPool: context.pool?.exists === true,
            hasTrash: context.copies?.hasTrashedVolumes === true,
            earlyDeletion: context.copies?.earlyDeletion,
            isPoolUnsupported: context.pool?.isSupported !== true || context.configuration.engine === 'docker',
            poolProblem: active.#monitors.poolProblem,
            poolWarning: active.#monitors.poolWarning,
            poolHealth: context.pool?.monitor.health,
            isShuttingDown: active.#isHostShuttingDown,
            recordingErrors: active.#monitors.recordingErrors,
            unmetRequirements: active.#monitors.unmetRequirements,
            devices: active.#monitors.devices.report,
          });
        },
        projectMounts: context.projectMounts,
        anonymousVolumes: context.anonymousVolumes,
        checkVolume: active.#volumeCheck(),
        findDatabases: context.findDatabases,
        findUnmountedDisk: context.findUnmountedDisk,
        stopStandIns: context.stopStandIns,
        addDevices: (create, names) => active.#monitors.devices.addTo(create, names),
        onImagePulled: (...pull) => disk.pulledImages?.record(...pull),
        reclaimSpaceAfter: context.space?.reclaimSpaceAfter,
        fetchImage: async (reference, signal, onProgress) => {
          const fetched = await active.#images.fetch(reference, signal, onProgress);
          if (fetched.id !== undefined) disk.pulledImages?.recordCopy(reference, fetched.id);
          return fetched;
        },
        findCredentials: (taskId, signal) => active.#images.credentialsFor(taskId, signal),
        onSession: () => {
          active.#hasConnected = true;
          onSession();
        },
        onClusterInfo: (update) => active.#handleClusterUpdate(update),
        onRemoved: (reason) => {
          active.#isRemoved = true;
          active.#onClusterUpdate?.();
          onRemoved(reason);
        },
      });
      await agent.start();
      active.#agent = agent;
      active.#proxy = proxy;
      active.#monitors.watchConditions(agent);
    } catch (error) {
      await active.#stopControlPlane();
      await active.#disconnect();
      throw error;
    }
    active.#renewer.check();
    active.#monitors.startSampling();
    return active;
  }

  get member(): MemberFile {
    return this.#member;
  }

  get imageResolver(): ImageResolver {
    return this.#images.resolver;
  }

  get imageCopies(): ImagesPort {
    return this.#images;
  }

  get usage(): UsageExchange {
    return this.#monitors.usage;
  }

  /** Whether the agent has had a session with a manager since this member started. */
  get hasConnected(): boolean {
    return this.#hasConnected;
  }

  /** Whether this node has been a worker since this member started. */
  get hasBeenWorker(): boolean {
    return this.#hasBeenWorker;
  }

  /** The key with which this node's keys are locked, if any. */
  get unlockKey(): string | undefined {
    return this.#identity.keys.lock?.unlockKey;
  }

  /** This node's certificate and private key. */
  get credentials(): ReturnType<NodeIdentity['identity']> {
    return this.#identity.identity();
  }

  /** The local manager, while this node runs one. */
  get manager(): Manager | undefined {
    return this.#component?.manager;
  }

  get history(): History | undefined {
    return this.#component?.history;
  }

  /** True if the cluster has demoted this manager and its manager component has not been stopped yet. */
  get isDemoted(): boolean {
    return this.#roles.desiredRole === 'worker' && this.#member.role === 'manager' && !this.#roles.isResigning;
  }

  /** The role that the cluster expects of this node. It is `manager` even before the manager component has started. */
  get role(): NodeRole {
    return this.#roles.desiredRole === 'manager' ? 'manager' : this.#member.role;
  }

  /** The most recently reported list of all managers. */
  get managers(): readonly RemoteManager[] {
    return this.#connections.knownManagers.all;
  }

  /** The longest time that a task on this node may take to stop, in milliseconds. */
  get longestStopGraceMs(): number {
    return this.#agent?.longestStopGraceMs() ?? 0;
  }

  get health(): OwnHealth {
    const diskPressure = this.#monitors.diskReport?.pressure;
    return { nodeId: this.#member.nodeId, conditions: this.#monitors.conditions, diskPressure };
  }

  report(): MemberReport {
    const { nodeId, clusterId, validUntil: certificateExpiry } = this.#identity.certificateInfo;
    return {
      nodeId,
      clusterId,
      role: this.role,
      sessionProblem: this.#agent === undefined ? 'the agent is starting' : this.#agent.sessionProblem,
      probeCounts: this.#agent?.probeCounts,
      manager: this.manager,
      history: this.history?.health,
      isCurrent: this.#component?.isCurrent === true,
      certificateExpiry,
      rootCertificates: this.#identity.roots(),
      disk: this.#monitors.diskReport,
      growth: this.#monitors.growth,
      readUsage: () => this.#monitors.readUsage(),
      readTraffic: async () => (await this.#proxy?.readTraffic()) ?? [],
    };
  }

  openImage(id: string, signal: AbortSignal): Promise<ImageSource> {
    return this.#images.open(id, signal);
  }

  async startStandIn(request: StandInRequest, signal: AbortSignal): Promise<StandIn> {
    if (this.#agent === undefined) throw agentError('agent-stopped');
    return await this.#agent.startStandIn(request, signal);
  }

  async pullAhead(image: TaskImage, signal: AbortSignal): Promise<void> {
    if (this.#agent === undefined) throw agentError('agent-stopped');
    await this.#agent.pullAhead(image, signal);
  }

  /** Streams the logs of a task on any node. Rejects with a user-facing message if that node is unreachable. */
  async *taskLogs(task: Task, options: ContainerLogOptions, signal: AbortSignal): AsyncGenerator<ContainerLogBatch> {
    const { ID: taskId, NodeID: nodeId } = task;
    const { manager } = this;
    if (this.#agent === undefined) throw agentError('agent-stopped');
    const sessionOwner = nodeId && manager?.sessionOwnerOf(nodeId);
    if (manager === undefined || nodeId === undefined || nodeId === this.#member.nodeId)
      yield* this.#agent.logs(taskId, options, signal);
    else if (sessionOwner === undefined || sessionOwner === this.#member.nodeId)
      yield* manager.dispatcher.taskLogs(nodeId, taskId, options, signal);
    else yield* remoteTaskLogs(this.#connections.peers, sessionOwner, { nodeId, taskId, options }, signal);
  }

  /** Probes some tasks of this node, and then reads the latest requests of its proxy. */
  async examineLocally({ tasks, timeoutMs, trafficOf }: NodeQuery): Promise<NodeExamination> {
    const agent = this.#agent;
    if (agent === undefined) throw agentError('agent-stopped');
    const examined = await Promise.all(tasks.map((query) => agent.examine(query, timeoutMs)));
    return { tasks: examined, traffic: this.#proxy?.readRequests(trafficOf) ?? [] };
  }

  /** Calls `examineLocally` on the given node. It works only on a manager. */
  async examineNode(nodeId: NodeId, query: NodeQuery, signal: AbortSignal): Promise<NodeExamination> {
    const { clock } = this.#options.context;
    const timeoutMs = EXAMINATION_MARGIN_MS + (query.tasks.length > 0 ? query.timeoutMs : 0);
    const deadline = { what: () => new Error('its node does not respond'), timeoutMs, signal };
    if (nodeId === this.#member.nodeId) return await withTimeout(clock, deadline, () => this.examineLocally(query));
    const node = this.manager?.view().get('node', nodeId);
    if (node === undefined) throw new Error('its node is no longer in the cluster');
    const target = { clock, openTunnel: (inner: AbortSignal) => this.openTunnel(node, inner) };
    return await withTimeout(clock, deadline, (inner) => callNode(target, examinationMethod, query, inner));
  }

  /** Makes the name server of this node respond to a DNS-01 challenge. */
  async publishChallengeLocally(challenge: DnsChallenge): Promise<void> {
    if (this.#proxy === undefined) throw agentError('agent-stopped');
    await this.#proxy.publishChallenge(challenge);
  }

  async #publishChallenge(nodeId: NodeId, challenge: DnsChallenge, signal: AbortSignal): Promise<void> {
    if (nodeId === this.#member.nodeId) return await this.publishChallengeLocally(challenge);
    const node = this.manager?.view().get('node', nodeId);
    if (node === undefined) throw new Error('its node is no longer in the cluster');
    const { clock } = this.#options.context;
    const target = { clock, openTunnel: (inner: AbortSignal) => this.openTunnel(node, inner) };
    await callNode(target, dnsChallengeMethod, challenge, signal);
  }

  /** Connects this manager to the API of another node. */
  openTunnel(node: Node, signal: AbortSignal): Promise<Duplex> {
    return openApiTunnel(this.#connections.peers, this.#member.nodeId, node, signal);
  }

  openViewerTunnel(manager: NodeId, signal: AbortSignal): Promise<Duplex> {
    return openViewerTunnel(this.#connections.peers, manager, signal);
  }

  /** Reports whether this node is cut off from all managers and the join token belongs to its own swarm. */
  hasLostManagers(token: string): boolean {
    return !this.#hasSession && this.#component?.isCurrent !== true && isTokenOf(token, this.#identity.roots());
  }

  /** Explains why the agent has no session, and what to do if that will not change. Undefined if it has one. */
  get connectionError(): string | undefined {
    const problem = this.#agent?.sessionProblem;
    return problem === undefined ? undefined : this.#connections.explainSessionProblem(problem);
  }

  get #hasSession(): boolean {
    return this.report().sessionProblem === undefined;
  }

  /**
   * Reconnects to the swarm through the manager at an address, keeping this node's identity. Rejects if no manager of
   * this swarm is there. After `join-timeout`, the agent keeps trying. Rejects with `certificate-replaced` if the
   * swarm no longer accepts this identity.
   */
  async rejoin(address: string, signal: AbortSignal): Promise<void> {
    await this.#connections.useManagerAt(address, signal);
    const outcome = await waitUntil({
      clock: this.#options.context.clock,
      timeoutMs: REJOIN_TIMEOUT_MS,
      signal,
      condition: () => this.#hasSession || this.#isRemoved,
      watch: (check) => {
        this.#onClusterUpdate = check;
        return () => {
          this.#onClusterUpdate = undefined;
        };
      },
    });
    signal.throwIfAborted();
    if (this.#isRemoved) throw nodeError('node-removed');
    if (outcome === 'timeout') throw nodeError('join-timeout');
  }

  #volumeCheck(): CheckVolume | undefined {
    const { checkVolume, clock, log, leaderIo, volumesInUseAtStart = new Set<string>() } = this.#options.context;
    const requestProof = (signal: AbortSignal) =>
      requestAncestryProof(this.#connections, leaderIo?.volumes, this.#member.nodeId, signal);
    const options = { clock, log, epoch: () => this.#epoch, requestProof, volumesInUseAtStart };
    return checkVolume && withAncestryProof(checkVolume, options);
  }

  /** Tells the managers that the host is shutting down, and waits until its standbys have taken over. It never rejects. */
  handOver(): Promise<void> {
    this.#isHostShuttingDown = true;
    this.#agent?.checkDescription();
    const query = (signal: AbortSignal) => queryHandover(this.#connections, this.#member.nodeId, signal);
    return awaitHandover(this.#options.context, query);
  }

  /** Stops the member. Tasks keep running. */
  async stop(): Promise<void> {
    this.#isStopping = true;
    this.#roles.freeze();
    await this.#agent?.stop();
    await this.#stopControlPlane();
    await this.#disconnect();
  }

  /** Stops the member and its tasks. The control plane stops first, so that it assigns no more tasks. */
  async leave(): Promise<void> {
    this.#isStopping = true;
    this.#roles.freeze();
    // The agent's session may be with the local manager, which cannot write after it has resigned.
    await this.#agent?.withdraw();
    await this.#resign();
    const announced = this.#announceLeave();
    await this.#stopControlPlane();
    if (this.#agent !== undefined) await stopAllTasks(this.#agent, this.#options.context);
    await announced;
    await this.#disconnect();
  }

  /** Only a failover depends on the announcement, so other nodes do not wait for managers that may be gone. */
  async #announceLeave(): Promise<void> {
    const { context } = this.#options;
    const { peers, knownManagers } = this.#connections;
    if (this.#isRemoved || !knownManagers.hasOthers || context.takesPartInStandby?.() !== true) return;
    await announceLeave(peers, knownManagers.others, context);
  }

  async #resign(): Promise<void> {
    const { context } = this.#options;
    if (this.role !== 'manager' || !this.#connections.knownManagers.hasOthers) return;
    if (this.manager !== undefined) await resign(this.manager, context);
    else await resignViaPeers(this.#connections.peers, this.#connections.knownManagers.others, context);
  }

  async #stopControlPlane(): Promise<void> {
    this.#isStopping = true;
    this.#renewer.stop();
    this.#monitors.stopChecks();
    await this.#roles.stop();
  }

  /** Runs last, because stopping components still send their final messages. */
  async #disconnect(): Promise<void> {
    this.#options.context.node.useAttachments?.(undefined);
    const closed = this.#component?.closeListener();
    this.#connections.peers.close('this node is stopping');
    await Promise.all([closed, this.#images.close(), this.#monitors.close()]);
  }

  get #component(): ManagerComponent | undefined {
    return this.#roles.component;
  }

  #handleIdentityChange(isRenewed: boolean): void {
    this.#component?.renew(isRenewed);
    if (!isRenewed) {
      // `docker swarm ca --rotate` waits until all nodes report their trust root.
      this.#agent?.checkDescription();
      this.#renewer.check();
      return;
    }
    this.manager?.certificates.recordSeen(this.#identity.certificateInfo);
    this.#connections.useNewCertificate();
    this.#roles.reconcile();
  }

  #handleClusterUpdate({ managers, role, trust, level, epoch }: SessionClusterInfo): void {
    if (this.#isStopping) return;
    this.#epoch = epoch ?? 0;
    this.#connections.onSession();
    const warn = (event: string) => (error: unknown) =>
      this.#options.context.log.warn({ error: messageOf(error) }, event);
    if (this.#connections.knownManagers.update(managers)) {
      this.#component?.setManagers(managers);
      this.#persist({ managers }).catch(warn('failed to persist the manager list'));
    }
    // A manager reads the feature level from its own store.
    if (this.#member.role === 'worker' && level !== undefined && level.featureLevel !== this.#member.featureLevel) {
      const { featureLevel, featureVersion } = level;
      const versionField = featureVersion !== undefined && { featureVersion };
      this.#persist({ featureLevel, ...versionField }).catch(warn('failed to persist the feature level'));
    }
    this.#identity.trust(trust?.rootCertificates ?? []).catch(warn('failed to persist the root certificates'));
    this.#desiredCertificate = [role, trust?.desiredIssuer];
    // Wait until a demoted manager's component has stopped. Otherwise it would send the renewal to itself, and the
    // other managers would not learn of the new certificate.
    if (role === 'manager' || this.#component === undefined) this.#renewer.setDesired(...this.#desiredCertificate);
    this.#roles.setDesired(role, epoch);
    this.#onClusterUpdate?.();
  }

  #persist(change: Partial<MemberFile>): Promise<void> {
    this.#member = { ...this.#member, ...change };
    this.#hasBeenWorker ||= change.role === 'worker';
    return this.#options.persist(this.#member);
  }
}
