import { type Clock, messageOf, RucheError } from '../base/index.ts';
import {
  MAX_UNREACHABLE_PEERS,
  type NetworkId,
  type NodeId,
  portKey,
  type TaskId,
  type UnreachablePeers,
} from '../model/index.ts';
import { networkError } from './errors.ts';
import type { Firewall } from './firewall/firewall.ts';
import type { HostLock } from './kernel/host-lock.ts';
import type { NetworkKernel } from './kernel/kernel.ts';
import type { KernelWatch } from './kernel/watch.ts';
import type { NetdConfig, NetdSupervisor } from './netd/supervisor.ts';
import type { NetworkState, NetworkStateOptions } from './network-state.ts';
import { PeerMonitor, type PeerMonitorOptions } from './peers/monitor.ts';
import { PendingJoins } from './pending-joins.ts';
import { localTunnelKeys, taskNamespace } from './plan/build-desired-state.ts';
import { flushStaleConnections } from './plan/conntrack.ts';
import { type DesiredNetworks, hasExternalIpv6, hasLinks, hasNetworks } from './plan/desired-state.ts';
import { probePaths } from './plan/peer-probes.ts';
import { planNode, watchedPlan } from './plan/plan.ts';
import { isEncrypted } from './plan/wireguard.ts';
import { planWithoutNft, relayWithHostPorts } from './plan/without-nft.ts';
import { IngressPorts } from './ports/ingress-ports.ts';
import type { ProgramPorts } from './ports/program-ports.ts';
import { ReconcileLoop } from './reconcile-loop.ts';
import { resetFormerPrimaries } from './resets/former-primaries.ts';
import { type LostTaskOptions, LostTaskResets } from './resets/lost-tasks.ts';
import type { TunnelKeys } from './wireguard/keys.ts';

/** Retry interval for a port that another process on the host is using. */
const PORT_CONFLICT_RETRY_MS = 5_000;

/** Interval of the full resync, which finds drift that caused no kernel event. It costs 10 ms of CPU per task. */
const RESYNC_MS = 120_000;

/** The number of namespaces that one pass of a periodic resync reads. Endpoint changes wait for at most one pass. */
const RESYNC_BATCH_SIZE = 10;

/** Resync interval while a task is excluded because its own changes to its namespace break the plan. */
const EXCLUDED_RESYNC_MS = 30_000;

export interface ReconcilerOptions extends Omit<NetworkStateOptions, 'loadAllocations'> {
  /** Whether the kernel supports tproxy. Called for each change. */
  readonly hasTproxy: () => Promise<boolean>;
  readonly probe: PeerMonitorOptions['probe'];
  readonly resetter: LostTaskOptions['resetter'];
  readonly kernel: Pick<
    NetworkKernel,
    'reconcile' | 'runAll' | 'waitForLinksUp' | 'invalidate' | 'hasSandboxes' | 'excluded' | 'exclusionCause'
  >;
  /** Keeps other daemons out of the host's namespace, and restores its settings when this node leaves. */
  readonly hostLock: Pick<
    HostLock,
    | 'acquire'
    | 'tryAcquire'
    | 'release'
    | 'restoreForwarding'
    | 'isolatedLinks'
    | 'isolatedIpv6Links'
    | 'recordIpv6Forwarding'
    | 'ownsForwarding'
  >;
  /** The CIDR ranges that the host currently has routes to. */
  readonly hostRoutes: () => readonly string[];
  /** The host's links that currently have a default route or the data path address. */
  readonly externalLinks: (dataPathAddress: string) => readonly string[];
  /** The bridges of the user-defined networks that a Docker Engine on the host currently has. */
  readonly dockerBridges?: () => readonly string[];
  /** Detects changes that other processes make. */
  readonly watch: Pick<KernelWatch, 'expect' | 'resume' | 'close' | 'namespaces'>;
  readonly netd: Pick<NetdSupervisor, 'mayBeRunning' | 'configure' | 'bindPorts' | 'stop' | 'close'>;
  /** Undefined on a simulated host. */
  readonly programPorts?: Pick<ProgramPorts, 'start' | 'stop' | 'remember' | 'among' | 'has'>;
  /** The host's firewall, which other software also manages. */
  readonly firewall: Pick<Firewall, 'isPresent' | 'open' | 'close' | 'remove'>;
  /** Undefined if the host has no WireGuard. The scheduler then places no task here that needs encryption. */
  readonly tunnelKeys?: Pick<TunnelKeys, 'rotate' | 'advertise'> | undefined;
  readonly clock: Clock;
  readonly log: { warn(fields: Readonly<Record<string, unknown>>, message: string): void };
}

/** Applies a `NetworkState` to the kernel, the firewall and netd, and notifies the tasks that wait for networks. */
export class NetworkReconciler {
  readonly #options: ReconcilerOptions;
  readonly #state: NetworkState;
  readonly #loop: ReconcileLoop;
  readonly #joins = new PendingJoins();
  readonly #ingressPorts: IngressPorts;
  readonly #peers: PeerMonitor;
  readonly #resets: LostTaskResets;
  #applied: DesiredNetworks | undefined;
  /** The kernel is left alone until this daemon or an earlier one has had a network. */
  #hasHadNetworks = false;
  #isLeaving = false;
  /** The namespaces that the current periodic resync has not read yet. */
  #awaitingResync: string[] = [];
  /** What was last logged, so that retries do not repeat it. `NetworkKernel` replaces the set when it retries. */
  #loggedExclusions: ReadonlySet<string> = new Set();
  #loggedError: string | undefined;
  #problem: string | undefined;

  /** @param onPortConflicts Called when `portConflicts` has changed. */
  constructor(options: ReconcilerOptions, state: NetworkState, onPortConflicts: () => void) {
    const { clock, kernel, log, watch } = options;
    this.#options = options;
    this.#state = state;
    this.#loop = new ReconcileLoop({
      clock,
      reconcile: () => this.#runPass(),
      // Unwatched namespaces have only a link to the host, so they are normally not worth reading.
      onResync: () => {
        if (kernel.excluded.size > 0) return this.resync();
        this.#awaitingResync = [...watch.namespaces];
        this.#resyncNextBatch();
      },
    });
    this.#resets = new LostTaskResets(options);
    this.#peers = new PeerMonitor({
      clock,
      probe: options.probe,
      onResult: (nodeId, failures) => {
        if (failures === 0) void this.#resets.onResponse(nodeId);
        else void this.#resets.onFailure(nodeId, failures);
      },
      onChange: (nodeId, isReachable) => {
        if (isReachable) log.warn({ nodeId }, 'node is reachable again; resuming connections to its tasks');
        else log.warn({ nodeId }, 'node is unreachable on the data path; sending new connections to other nodes');
        this.#loop.trigger();
      },
    });
    state.unreachableNodes = this.#peers.unreachable;
    this.#ingressPorts = new IngressPorts(state.ports, (ports) => {
      if (ports.length > 0) log.warn({ ports }, 'cannot publish ports that other processes on this host are using');
      onPortConflicts();
    });
  }

  /** Ingress ports, such as `tcp/22`, that this node cannot publish because another process is using them. */
  get portConflicts(): readonly string[] {
    return this.#ingressPorts.conflicts;
  }

  /** Why the last pass failed, or `undefined` if it succeeded. */
  get problem(): string | undefined {
    return this.#problem;
  }

  /**
   * Returns the peers to report to the managers. While some peer responds, it omits those without serving tasks. They are
   * usually down, and reporting them would cost a Raft write for every node in the cluster.
   */
  unreachablePeers(): UnreachablePeers | undefined {
    const { unreachable, reachesNone: ReachesNone } = this.#peers;
    if (unreachable.size === 0) return undefined;
    const serving = new Set<NodeId>();
    for (const record of this.#state.records.values())
      if (record.Kind === 'task' && record.IsServing) serving.add(record.NodeID);
    const reported = [...unreachable].filter((id) => ReachesNone || serving.has(id));
    return reported.length === 0 ? undefined : { Nodes: reported.sort().slice(0, MAX_UNREACHABLE_PEERS), ReachesNone };
  }

  /** Reports that the managers' records have changed. Nothing is applied before the first call. */
  update(): void {
    this.#loop.update();
  }

  /** Reports that a node-local allocation has changed. */
  trigger(): void {
    this.#loop.trigger();
  }

  /** Resolves when every earlier `update` is applied, however many attempts that takes. */
  applied(): Promise<void> {
    return this.#loop.applied();
  }

  /** Reads these namespaces (by default, all) from the kernel again and repairs any drift. */
  resync(namespaces?: readonly string[]): void {
    this.#options.kernel.invalidate(namespaces);
    this.#loop.trigger();
  }

  /** Whether the last successful pass included all these networks. */
  hasSetUp(ids: readonly NetworkId[]): boolean {
    const { networks = [], nodeLocalNetworks = [] } = this.#applied ?? {};
    const withSandbox = networks.filter(({ nodeAddresses }) => nodeAddresses.length > 0).map(({ id }) => id);
    return new Set(ids).isSubsetOf(new Set([...withSandbox, ...nodeLocalNetworks]));
  }

  /** Resolves when the task is attached to the networks. Rejects if a pass fails or `signal` aborts. */
  join(taskId: TaskId, networks: readonly NetworkId[], signal: AbortSignal): Promise<void> {
    const joined = this.#joins.add(taskId, networks, signal);
    this.#loop.trigger();
    return joined;
  }

  /** Requests that netd bind the reserved ports. Returns those that other processes are using. */
  bindPorts(): Promise<readonly string[]> {
    return this.#options.netd.bindPorts(this.#netdConfig());
  }

  /** Removes the swarm's networks. Also restores the host's settings, unless local networks still need them. */
  async leave(): Promise<void> {
    this.#state.allocations.releaseHost();
    this.#state.records = new Map();
    this.#isLeaving = true;
    try {
      this.#loop.update();
      // A join without networks settles with the next pass.
      await this.#joins.add('' as TaskId, []);
      if (this.#isRestoringHost) await this.#options.hostLock.restoreForwarding();
    } finally {
      this.#isLeaving = false;
    }
  }

  /** Stops reconciling until the next `update`. The kernel state and netd stay in place. */
  close(): void {
    const { firewall, hostLock, netd, watch } = this.#options;
    this.#loop.close();
    this.#peers.setPeers(new Map());
    netd.close();
    watch.close();
    firewall.close();
    hostLock.release();
  }

  /** Reconciles once and settles the joins that were pending at the start. Returns whether the pass succeeded. */
  async #runPass(): Promise<boolean> {
    const { kernel, log } = this.#options;
    const pending = this.#joins.all;
    try {
      const applied = await this.#reconcile();
      this.#rejectExcludedTasks();
      const joined = this.#joins.takeJoined(pending, applied);
      void kernel.waitForLinksUp().then(() => {
        for (const { resolve } of joined) resolve();
      });
      this.#loggedError = undefined;
      this.#problem = undefined;
      if (this.#awaitingResync.length > 0 && !this.#loop.isClosed) this.#resyncNextBatch();
      return true;
    } catch (cause) {
      const error = messageOf(cause);
      if (error !== this.#loggedError) log.warn({ error }, 'failed to reconcile networks');
      this.#loggedError = error;
      // Several daemons may share a host on purpose, and each can then run tasks without networks.
      const isHostShared = cause instanceof RucheError && cause.code === 'host-network-locked';
      this.#problem = isHostShared ? undefined : error;
      this.#joins.reject(pending, cause);
      return false;
    }
  }

  #resyncNextBatch(): void {
    this.resync(this.#awaitingResync.splice(0, RESYNC_BATCH_SIZE));
  }

  /** Fails the joins of tasks whose namespaces the kernel had to skip. */
  #rejectExcludedTasks(): void {
    const { kernel, log, owner } = this.#options;
    const { excluded, exclusionCause: cause } = kernel;
    const error = networkError('network-setup-failed', { cause });
    if (excluded.size > 0 && excluded !== this.#loggedExclusions)
      log.warn({ namespaces: [...excluded], error: error.message }, 'failed to attach tasks to their networks');
    this.#loggedExclusions = excluded;
    this.#joins.rejectWhere(({ taskId }) => excluded.has(taskNamespace(owner, taskId)), error);
  }

  /** Returns the state that was applied. */
  async #reconcile(): Promise<DesiredNetworks> {
    const { firewall, hostLock, netd, kernel, isNftMissing, watch } = this.#options;
    // A plan without nftables has no sandboxes, so applying it would disconnect the tasks that still use them.
    if (isNftMissing && !this.#isLeaving && (await kernel.hasSandboxes())) throw networkError('nft-missing');
    const desired = await this.#desiredState();
    this.#hasHadNetworks ||=
      hasNetworks(desired) || netd.mayBeRunning || hostLock.ownsForwarding || (await kernel.hasSandboxes());
    if (!this.#hasHadNetworks) return desired;
    if (!hasNetworks(desired) && !(await hostLock.tryAcquire())) {
      // Another daemon took over the host while this one was down and had no networks.
      await netd.stop();
      return desired;
    }
    await hostLock.acquire();
    // Remove the sandboxes last, because after a crash they signal the next daemon to clean up.
    if (!hasNetworks(desired)) await Promise.all([netd.stop(), firewall.remove()]);
    const applied = await this.#applyWithTunnelFallback(desired);
    if (!this.#needsRules(desired) || this.#loop.isClosed) {
      this.#loop.cancelResync();
      return applied;
    }
    this.#loop.scheduleResync(kernel.excluded.size > 0 ? EXCLUDED_RESYNC_MS : RESYNC_MS);
    void watch.resume();
    if (hasNetworks(desired)) await Promise.all([this.#updateNetd(), firewall.open()]);
    return applied;
  }

  /** Rotates the WireGuard keys if due, reserves the ingress ports, and returns the state without conflicting ports. */
  async #desiredState(): Promise<DesiredNetworks> {
    const state = this.#state;
    await state.restore();
    const tunnels = await this.#options.tunnelKeys?.rotate(localTunnelKeys(state.records.values(), state.nodeId));
    state.reclaimPortsOfRunningTasks();
    // Both are read before the scan, because the records can change during it.
    const [requested, yielding] = [state.desired(tunnels), this.#newYieldingPorts()];
    const withheld = yielding.length === 0 ? [] : await this.#options.programPorts?.among(yielding);
    const desired = await this.#ingressPorts.reserve(requested, withheld);
    if (this.portConflicts.length > 0) this.#loop.requeueAfter(PORT_CONFLICT_RETRY_MS);
    else this.#loop.cancelRequeue();
    return desired;
  }

  /** Returns the ingress ports of the services with `ruche.ports.yield` that this node does not publish yet. */
  #newYieldingPorts(): string[] {
    const ports: string[] = [];
    for (const record of this.#state.records.values())
      if (record.Kind === 'service' && record.YieldsPorts) ports.push(...record.Ports.map(portKey));
    return ports.filter((port) => !this.#ingressPorts.has(port));
  }

  /**
   * If a new tunnel cannot be created, usually because another process has its port, applies the state without it. Only encrypted
   * networks are then affected. Returns the state that was applied.
   */
  async #applyWithTunnelFallback(desired: DesiredNetworks): Promise<DesiredNetworks> {
    const { log, tunnelKeys } = this.#options;
    const { tunnels = [] } = desired;
    try {
      await this.#apply(desired);
      tunnelKeys?.advertise();
      if (tunnels.length === 0) this.#rejectEncryptedJoins(desired, networkError('wireguard-missing'));
      return desired;
    } catch (error) {
      const appliedKeys = new Set(this.#applied?.tunnels?.map(({ publicKey }) => publicKey));
      const existing = tunnels.filter(({ publicKey }) => appliedKeys.has(publicKey));
      if (existing.length === tunnels.length || !desired.networks.some(isEncrypted)) throw error;
      log.warn({ error: messageOf(error) }, 'failed to create the WireGuard tunnel for encrypted networks');
      const fallback = { ...desired, tunnels: existing };
      await this.#apply(fallback);
      if (existing.length === 0) this.#rejectEncryptedJoins(desired, error);
      this.#loop.requeueAfter(PORT_CONFLICT_RETRY_MS);
      return fallback;
    }
  }

  async #apply(desired: DesiredNetworks): Promise<void> {
    const { externalLinks, firewall, hasTproxy, hostLock, kernel, isNftMissing, hostRoutes, watch } = this.#options;
    const servesIngress = desired.networks.some(({ published, tasks }) => published !== undefined && tasks.length > 0);
    const isTproxyMissing = servesIngress && !(await hasTproxy());
    if (desired.networks.some(hasExternalIpv6)) await hostLock.recordIpv6Forwarding();
    const host = {
      ...this.#isolation,
      externalLinks: externalLinks(desired.dataPath.address),
      dockerBridges: this.#options.dockerBridges?.() ?? [],
      hasFirewall: firewall.isPresent,
      isTproxyMissing,
    };
    const onHost = { ...desired, ...host, hostRoutes: desired.networks.length === 0 ? [] : hostRoutes() };
    const plan = isNftMissing ? planWithoutNft(desired) : planNode(onHost);
    if (this.#needsRules(desired)) watch.expect(watchedPlan(plan, desired));
    else watch.close();
    await kernel.reconcile(plan);
    await this.#resets.setNetworks(desired.networks);
    await resetFormerPrimaries(this.#options, this.#applied?.networks ?? [], desired.networks);
    await kernel.runAll(flushStaleConnections(this.#applied, desired));
    this.#applied = desired;
    if (!this.#loop.isClosed) this.#peers.setPeers(probePaths(onHost));
  }

  /** Rules are needed even without networks for as long as IP forwarding is enabled on Ruche's behalf. */
  #needsRules(desired: DesiredNetworks): boolean {
    const { isolatedLinks, isolatedIpv6Links } = this.#isolation;
    return hasNetworks(desired) || isolatedLinks.length + isolatedIpv6Links.length > 0;
  }

  get #isRestoringHost(): boolean {
    return this.#isLeaving && this.#state.local.bridges.length === 0;
  }

  get #isolation(): Pick<HostLock, 'isolatedLinks' | 'isolatedIpv6Links'> {
    if (this.#isRestoringHost) return { isolatedLinks: [], isolatedIpv6Links: [] };
    const { isolatedLinks, isolatedIpv6Links } = this.#options.hostLock;
    return { isolatedLinks, isolatedIpv6Links };
  }

  #rejectEncryptedJoins({ networks }: DesiredNetworks, reason: unknown): void {
    const encrypted = new Set(networks.filter(isEncrypted).map(({ id }) => id));
    this.#joins.rejectWhere((task) => task.networks.some((id) => encrypted.has(id)), reason);
  }

  #netdConfig(): NetdConfig {
    const { isNftMissing, publishAddresses: addresses } = this.#options;
    const { nodeId, ports } = this.#state;
    const records = this.#state.effectiveRecords();
    const isLinked = this.#applied !== undefined && hasLinks(this.#applied);
    // The relay follows the desired state, because the netd of an earlier daemon is configured before anything is applied.
    const relay = isNftMissing ? relayWithHostPorts(this.#state.desired()) : undefined;
    return { records, nodeId, ports: ports.owners, addresses, isLinked, relay };
  }

  /** Tasks can run without DNS, so a failure does not fail the pass. The supervisor of netd retries on its own. */
  async #updateNetd(): Promise<void> {
    const { netd, log } = this.#options;
    try {
      await netd.configure(this.#netdConfig());
    } catch (error) {
      log.warn({ error: messageOf(error) }, 'failed to configure netd; service discovery is unavailable');
    }
  }
}
