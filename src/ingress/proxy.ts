import { hash } from 'node:crypto';
import { existsSync } from 'node:fs';
import { Backoff, type Clock, messageOf, RucheError, Semaphore, sanitizeLine, sleep } from '../base/index.ts';
import {
  type CertificateUpdate,
  type DnsChallenge,
  equalCanonical,
  MAX_OMISSIONS,
  MAX_PROXY_MESSAGE,
  MAX_REJECTED_CERTIFICATES,
  type NodeId,
  needsCertificate,
  type ProxyReport,
  proxySettingsKey,
  type RouteTraffic,
  type ServiceId,
} from '../model/index.ts';
import { probeAddress, ReconcileLoop, withoutUnreachableBackends } from '../network/index.ts';
import { ExecError } from '../os/index.ts';
import { AccessLogReader, type LoggedRequest } from './access-log.ts';
import { CertificateStore } from './certificates.ts';
import {
  type ConfigurationId,
  configurationId,
  type HostOptions,
  parseConfigurationId,
  paths,
  renderConfiguration,
  SYSLOG_SOCKET,
} from './configuration.ts';
import { ErrorRates, SAMPLE_INTERVAL_MS } from './error-rates.ts';
import { ingressError } from './errors.ts';
import { Failover, type FailoverOptions } from './failover/failover.ts';
import { planFailover, planRouteChecks } from './failover/plan.ts';
import { Haproxy } from './haproxy.ts';
import { withKeptPorts } from './kept-ports.ts';
import { LastNodes } from './last-nodes.ts';
import { type Omission, summarizeOmissions } from './omitted-routes.ts';
import { hasPassthrough } from './passthrough.ts';
import { PasswordFiles, savedUsers } from './password-files.ts';
import { findAssignment, type ProxyPlan, planProxy, type Records, type Routing, serversOfBackend } from './plan.ts';
import { AssetVersions, VERSIONS_MAP } from './repeated-assets.ts';
import { RequestDrains } from './request-drains.ts';
import { RequestHistories } from './request-history.ts';
import { RouteSelection } from './route-selection.ts';
import { infoField } from './runtime-api.ts';
import { type MapEntries, RuntimeMap, renderMap } from './runtime-map.ts';
import { WorkerServers } from './servers.ts';
import { type ServiceTraffic, TrafficCounters } from './traffic.ts';
import { PlannedOutages, WAITING_MAP } from './waiting-requests.ts';
import { planZone } from './zone/plan.ts';

/** The interval at which an idle proxy is checked. */
const CHECK_INTERVAL_MS = 1_000;

/** Each reload leaves a process behind for a while, so the route changes within this time share one reload. */
const MIN_RELOAD_INTERVAL_MS = 1_000;

/** The delay after HAProxy failed to start or to reload. */
const LOAD_BACKOFF = { initialMs: 1_000, maxMs: 8_000 };

/** HAProxy is replaced after it has failed to take commands in this many consecutive passes. */
const MAX_FAILED_PASSES = 3;

/** The time for a request that has just passed the frontend to reach its server, before the last server is disabled. */
const LAST_REQUESTS_MS = 10;

const TOO_MANY_OMISSIONS = "it leaves out the routes of more stacks than it can report: see the daemon's log";

/** Stores the lines of the access log. */
interface AccessLogStore {
  append(serviceId: string, stack: string, time: string, text: string): void;
  markGap(): void;
}

export interface IngressProxyOptions
  extends Omit<HostOptions, 'hasIpv6' | 'hadPassthrough'>,
    Pick<FailoverOptions, 'takeoverCommand'> {
  /** The result of `proxyDirectory`. */
  readonly directory: string;
  /** Replaces the usual path of HAProxy. */
  readonly program?: string;
  readonly supportsOverlay: boolean;
  /** Returns the nodes that do not respond on the data path. Their tasks get no requests while others can serve them. */
  readonly unreachableNodes: () => readonly NodeId[];
  readonly accessLogs?: AccessLogStore | undefined;
  readonly clock: Clock;
  readonly log: Readonly<Record<'info' | 'warn', (fields: Readonly<Record<string, unknown>>, message: string) => void>>;
  /** Called when `report` changes. */
  readonly onReport: () => void;
}

/** HAProxy's current worker, as it was read when it started or when this daemon found it. */
interface Worker {
  readonly pid: string;
  readonly configuration: ConfigurationId;
  readonly servers: WorkerServers;
  readonly waiting: RuntimeMap;
  readonly versions: RuntimeMap;
}

/** Runs HAProxy while the node's endpoint records call for it, and keeps it in line with them. */
export class IngressProxy {
  readonly #options: IngressProxyOptions;
  #host: HostOptions;
  readonly #haproxy: Haproxy;
  readonly #failover: Failover;
  readonly #certificates: CertificateStore;
  readonly #passwordFiles: PasswordFiles;
  readonly #selection: RouteSelection;
  readonly #drains: RequestDrains;
  readonly #lastNodes: LastNodes;
  readonly #accessLog: AccessLogReader;
  readonly #loop: ReconcileLoop;
  readonly #traffic = new TrafficCounters();
  /** Keeps a scrape from reading the counters while a reload replaces the worker. */
  readonly #workerLock = new Semaphore(1);
  readonly #loadBackoff = new Backoff(LOAD_BACKOFF);
  #configurationIds = new WeakMap<Routing, ConfigurationId>();
  #input: { readonly records: Records; readonly nodeId: NodeId } | undefined;
  #plan: ProxyPlan | undefined;
  /** The stack of each service in `#plan`. */
  #stacks: ReadonlyMap<string, string> = new Map();
  /** The routes of `#plan` that the last pass has left out. */
  #omissions: readonly Omission[] = [];
  #worker: Worker | undefined;
  /** False only once this daemon has made sure that HAProxy does not run. An earlier daemon may have started it. */
  #mayBeRunning = true;
  /** See `ProxyReport`. It keeps its value while a reload is pending, because every change of the report is a Raft write. */
  #settingsDigest: string | undefined;
  /** Why the last start or reload failed. */
  #loadProblem: string | undefined;
  #nextLoadAt = Number.NEGATIVE_INFINITY;
  /** Set while a reload waits for `#nextLoadAt`. */
  #pendingReload: PromiseWithResolvers<void> | undefined;
  readonly #errorRates = new ErrorRates();
  readonly #histories = new RequestHistories();
  readonly #outages = new PlannedOutages();
  readonly #assetVersions = new AssetVersions();
  /** The entries that the maps of the worker should have. */
  #entries: Readonly<Record<'waiting' | 'versions', MapEntries>> = { waiting: new Map(), versions: new Map() };
  #nextSampleAt = Number.NEGATIVE_INFINITY;
  #failedPasses = 0;
  #report: ProxyReport | undefined;
  #isClosed = false;

  constructor(options: IngressProxyOptions) {
    const { directory, clock, publishAddresses, sourceAddress } = options;
    this.#options = options;
    this.#host = { hasIpv6: existsSync('/proc/net/if_inet6'), publishAddresses, sourceAddress };
    this.#haproxy = new Haproxy(directory, clock, options.program);
    this.#failover = new Failover(options);
    this.#certificates = new CertificateStore(this.#haproxy);
    this.#passwordFiles = new PasswordFiles(this.#haproxy);
    this.#selection = new RouteSelection(clock);
    this.#drains = new RequestDrains(this.#haproxy, clock);
    this.#lastNodes = new LastNodes({
      clock,
      probe: probeAddress,
      onChange: (nodeId, isReachable) => {
        if (isReachable) options.log.info({ nodeId }, 'the last node of an HTTP route responds again');
        else options.log.warn({ nodeId }, 'the last node of an HTTP route does not respond');
        this.#loop.trigger();
      },
    });
    this.#accessLog = new AccessLogReader({
      directory,
      haproxy: this.#haproxy,
      clock,
      onRequest: (request) => this.#recordRequest(request),
      onGap: () => options.accessLogs?.markGap(),
      onError: (error) => options.log.warn({ reason: messageOf(error) }, 'failed to read the access log'),
    });
    this.#loop = new ReconcileLoop({ clock, reconcile: () => this.#runPass(), onResync: () => undefined });
  }

  /** The state of the proxy, or `undefined` if this node runs none. */
  get report(): ProxyReport | undefined {
    return this.#report;
  }

  /** Sets the live map of the node's endpoint records. Before the first call, a running HAProxy is left as it is. */
  update(records: Records, nodeId: NodeId): void {
    this.#input = { records, nodeId };
    if (!this.#mayBeRunning && findAssignment(records, nodeId) === undefined) return;
    this.#mayBeRunning = true;
    this.#isClosed = false;
    this.#loop.update();
  }

  updateCertificates(update: CertificateUpdate): void {
    this.#certificates.update(update);
    this.#passwordFiles.update(update.passwordFiles ?? []);
    if (!this.#isClosed) this.#loop.trigger();
  }

  /**
   * Resolves when HAProxy has the routes of earlier updates, sends no more requests to the tasks that they have removed,
   * and their requests in progress have ended or are in `report`. A proxy that cannot start or reload does not delay it.
   * A node that was drained also hands the floating address over first, and waits until resolvers have dropped it.
   */
  async applied(): Promise<void> {
    await this.#loop.applied();
    await this.#pendingReload?.promise;
    await this.#drains.acknowledgeable();
    await this.#failover.handedOver();
  }

  /** Reads the request counters of the routed services. Rejects if a running HAProxy does not respond. */
  async readTraffic(): Promise<readonly ServiceTraffic[]> {
    if (this.#worker !== undefined) await this.#workerLock.run(() => this.#recordTraffic());
    return this.#plan === undefined ? [] : this.#traffic.report(this.#plan);
  }

  /** Returns how the latest requests to the routes of some services have ended. It lags by one read of the access log. */
  readRequests(serviceIds: readonly ServiceId[]): RouteTraffic[] {
    const plan = this.#plan;
    if (plan === undefined) return [];
    const now = this.#options.clock.now();
    const backends = plan.routing.backends.filter(({ serviceId }) => serviceIds.includes(serviceId));
    return backends.map((backend) => {
      const servers = new Set(serversOfBackend(plan.servers, backend).map(({ name }) => name));
      const requests = this.#histories.read(backend.name, servers, now);
      return { serviceId: backend.serviceId, route: backend.route.Name, requests };
    });
  }

  /** Makes this node's name server respond to a DNS-01 challenge. Rejects if it runs none. */
  publishChallenge(challenge: DnsChallenge): Promise<void> {
    return this.#failover.publishChallenge(challenge);
  }

  /** Stops HAProxy and removes its files, including the private keys. */
  async leave(): Promise<void> {
    this.#input = undefined;
    this.#loop.update();
    await this.#loop.applied();
  }

  /** Stops following the records. HAProxy keeps running. */
  close(): void {
    this.#isClosed = true;
    this.#loop.close();
    this.#accessLog.close();
    this.#lastNodes.stop();
    this.#endReloadWait();
    this.#drains.clear();
  }

  /** Resolves with false if HAProxy may still send requests to a removed task. Never rejects. */
  async #runPass(): Promise<boolean> {
    try {
      const plan = this.#currentPlan();
      const { isComplete } = this.#certificates;
      if (plan === undefined) await this.#stop();
      else await this.#reconcile(await this.#selectRoutes(plan), isComplete);
      this.#failedPasses = 0;
      return true;
    } catch (error) {
      await this.#onPassFailed(error);
      return false;
    }
  }

  #currentPlan(): ProxyPlan | undefined {
    const { log } = this.#options;
    const [input, previous] = [this.#input, this.#plan];
    const plan = input && this.#planReachable(input.records, input.nodeId);
    if (plan !== undefined && plan.skipped.length > 0 && plan.routing !== previous?.routing)
      log.warn({ services: plan.skipped }, 'ignoring HTTP routes that are invalid or conflict with others');
    if (plan?.routing !== previous?.routing)
      this.#stacks = new Map(plan?.routing.backends.map(({ serviceId, stack }) => [serviceId, stack]));
    this.#plan = plan;
    return plan;
  }

  #planReachable(allRecords: Records, nodeId: NodeId): ProxyPlan | undefined {
    const unreachable = new Set(this.#options.unreachableNodes());
    const records = withoutUnreachableBackends(allRecords, unreachable);
    return planProxy(records, nodeId, this.#plan, this.#lastNodes.update(records, nodeId, unreachable));
  }

  /** Returns the plan with its password files, and without the routes that would keep HAProxy from loading the others. */
  async #selectRoutes(plan: ProxyPlan): Promise<ProxyPlan> {
    const withUsers = { ...plan, routing: await this.#passwordFiles.addTo(plan.routing) };
    const { routing, omissions } = this.#selection.select(withUsers);
    if (omissions.length > this.#omissions.length)
      this.#options.log.warn({ routes: summarizeOmissions(omissions) }, 'leaving HTTP routes out');
    this.#omissions = omissions;
    return { ...plan, routing };
  }

  async #stop(): Promise<void> {
    this.#accessLog.close();
    this.#lastNodes.stop();
    if (this.#mayBeRunning) {
      await this.#failover.stop();
      await this.#haproxy.stop();
    }
    this.#certificates.onFilesRemoved();
    this.#endReloadWait();
    this.#drains.clear();
    this.#mayBeRunning = false;
    this.#worker = undefined;
    this.#settingsDigest = undefined;
    this.#loadProblem = undefined;
    this.#nextLoadAt = Number.NEGATIVE_INFINITY;
    this.#setReport(undefined);
  }

  /** @param hasAllSecrets Whether all certificates and password files had arrived when this pass began. */
  async #reconcile(requested: ProxyPlan, hasAllSecrets: boolean): Promise<void> {
    this.#mayBeRunning = true;
    let worker = await this.#findWorker();
    await this.#updateHostOptions(worker);
    const plan = worker ? await withKeptPorts(requested, worker.servers, this.#host.sourceAddress) : requested;
    const desired = this.#configurationOf(plan.routing);
    const now = this.#options.clock.now();
    this.#entries = { waiting: this.#outages.update(plan, now), versions: this.#assetVersions.update(plan, now) };
    // Servers are changed first, so that new tasks never depend on a reload that is delayed or fails.
    if (worker !== undefined) await this.#applyServers(worker, plan);
    if (worker !== undefined && this.#isCurrent(worker, plan)) this.#loadProblem = undefined;
    else if (this.#options.clock.now() >= this.#nextLoadAt && !this.#isClosed) {
      const dropped = worker?.servers.droppedByReload(plan) ?? [];
      await this.#load(plan, desired, worker);
      for (const { backend, server } of dropped) this.#drains.add(backend, server);
      worker = await this.#findWorker();
      if (worker !== undefined) await this.#applyServers(worker, plan);
    }
    worker &&= await this.#grantTransparency(worker, plan);
    if (worker !== undefined && this.#awaitsReload(worker, plan)) this.#pendingReload ??= Promise.withResolvers();
    else this.#endReloadWait();
    if (worker?.configuration.digest === desired.digest)
      this.#settingsDigest = hash('sha256', proxySettingsKey(plan.sources.settings));
    let hasMoreCertificates = false;
    if (worker === undefined) this.#drains.clear();
    else hasMoreCertificates = await this.#maintainWorker(worker, plan, desired);
    if (hasAllSecrets && worker !== undefined && !hasMoreCertificates && this.#pendingReload === undefined)
      await this.#certificates.finishStart();
    await this.#reconcileFailover(plan);
    this.#publishReport(this.#loadProblem ?? accessLogProblem(plan));
    // The loop leaves a short pause between two passes.
    const isBusy = hasMoreCertificates || this.#drains.delaysAcknowledgment || this.#pendingReload !== undefined;
    if (!this.#isClosed) this.#loop.requeueAfter(isBusy ? 0 : CHECK_INTERVAL_MS);
  }

  async #updateHostOptions(worker: Worker | undefined): Promise<void> {
    const hadPassthrough = worker !== undefined && (await this.#haproxy.isTransparent());
    if (hadPassthrough === this.#host.hadPassthrough) return;
    this.#host = { ...this.#host, hadPassthrough };
    this.#configurationIds = new WeakMap();
  }

  /** Replaces an HAProxy that has loaded its first passthrough route, and cannot use its clients' addresses. Returns the current worker. */
  async #grantTransparency(worker: Worker, plan: ProxyPlan): Promise<Worker | undefined> {
    const isNeeded = hasPassthrough(plan.routing) && this.#isCurrent(worker, plan);
    if (!isNeeded || (await this.#haproxy.isTransparent())) return worker;
    await this.#workerLock.run(() => this.#haproxy.replaceWithTransparent());
    const successor = await this.#findWorker();
    if (successor !== undefined) await this.#applyServers(successor, plan);
    return successor;
  }

  async #reconcileFailover(plan: ProxyPlan): Promise<void> {
    if (this.#input === undefined || this.#isClosed) return;
    const { records, nodeId } = this.#input;
    const isStarting = await this.#awaitsCertificates(plan);
    const checks = { ...planRouteChecks(records, nodeId, plan, this.#host.sourceAddress), isStarting };
    await this.#failover.reconcile(planFailover(records, nodeId), checks, planZone(records, nodeId));
  }

  /** Visitors would get TLS errors from this node. A cluster without HTTPS needs no manager after a reboot. */
  async #awaitsCertificates({ routing }: ProxyPlan): Promise<boolean> {
    return (await this.#certificates.isStarting()) && routing.backends.some(({ route }) => needsCertificate(route));
  }

  /** Finishes drains and applies certificates, which needs no reload. Returns whether more certificates are waiting. */
  async #maintainWorker(worker: Worker, plan: ProxyPlan, desired: ConfigurationId): Promise<boolean> {
    await this.#drains.check(worker.servers);
    if (!this.#drains.delaysAcknowledgment)
      await worker.servers.deleteDisabled((name) => this.#assetVersions.needs(name));
    await this.#haproxy.clearLog();
    await this.#sampleErrors(worker, plan);
    const hasMoreCertificates = await this.#certificates.apply(plan.routing);
    if (worker.configuration.digest === desired.digest)
      await this.#certificates.applyDefault(plan.routing.settings.DefaultCertificate);
    return hasMoreCertificates;
  }

  async #sampleErrors({ pid }: Worker, { routing }: ProxyPlan): Promise<void> {
    const now = this.#options.clock.now();
    if (now < this.#nextSampleAt) return;
    this.#nextSampleAt = now + SAMPLE_INTERVAL_MS;
    this.#histories.retain(new Set(routing.backends.map(({ name }) => name)));
    this.#errorRates.record(pid, await this.#haproxy.command('show stat -1 4 -1'), routing.backends);
  }

  /** Returns the current worker, or `undefined` if HAProxy is not running. */
  async #findWorker(): Promise<Worker | undefined> {
    if (!(await this.#haproxy.isRunning())) {
      if (this.#worker !== undefined) this.#options.log.warn({}, 'HAProxy has exited');
      this.#worker = undefined;
      return undefined;
    }
    const info = await this.#haproxy.command('show info');
    const pid = infoField(info, 'Pid');
    if (!this.#isClosed) this.#accessLog.follow(pid);
    if (this.#worker?.pid !== pid) {
      const configuration = parseConfigurationId(infoField(info, 'description'));
      this.#worker = {
        pid,
        configuration,
        servers: await WorkerServers.read(this.#haproxy),
        waiting: await RuntimeMap.read(this.#haproxy, WAITING_MAP),
        versions: await RuntimeMap.read(this.#haproxy, VERSIONS_MAP),
      };
    }
    return this.#worker;
  }

  async #applyServers(worker: Worker, plan: ProxyPlan): Promise<void> {
    const { waiting, versions } = this.#entries;
    // A page of a new version must find its assets from its first request on.
    await worker.versions.put(versions);
    // Additions come first, so that a backend is never empty in between.
    await worker.servers.enable(plan);
    // The requests of a backend that is gone wait for the reload, which may give them to another one.
    const isGone = (backend: string) => !plan.routing.backends.some(({ name }) => name === backend);
    await worker.waiting.retain(waiting, (backend) => this.#awaitsReload(worker, plan) && isGone(backend));
    await worker.versions.retain(versions);
    const held = await worker.waiting.put(waiting);
    if (held.length > 0) await sleep(this.#options.clock, LAST_REQUESTS_MS);
    const awaitsReload = this.#awaitsReload(worker, plan);
    for (const surplus of worker.servers.surplus(plan)) {
      // The reload may give the requests of this backend to another one. Its tasks run until `applied` resolves.
      if (surplus.emptiesBackend && awaitsReload) continue;
      await worker.servers.disable(surplus);
      this.#drains.add(surplus.backend, surplus.server);
    }
    for (const backend of held)
      for (const server of worker.servers.enabledIn(backend)) this.#drains.add(backend, server, { isHeld: true });
  }

  #isCurrent({ configuration, servers }: Worker, plan: ProxyPlan): boolean {
    return configuration.digest === this.#configurationOf(plan.routing).digest && !servers.hasOutdatedPort(plan);
  }

  /** Nothing waits for a reload after the last one has failed. */
  #awaitsReload(worker: Worker, plan: ProxyPlan): boolean {
    return this.#loadProblem === undefined && !this.#isClosed && !this.#isCurrent(worker, plan);
  }

  #endReloadWait(): void {
    this.#pendingReload?.resolve();
    this.#pendingReload = undefined;
  }

  /** Starts or reloads HAProxy. After a failure, a running worker keeps its configuration. Never rejects. */
  async #load(plan: ProxyPlan, { ports }: ConfigurationId, worker: Worker | undefined): Promise<void> {
    const { clock, log, supportsOverlay } = this.#options;
    try {
      if (!supportsOverlay) throw ingressError('proxy-needs-overlay');
      const files = await this.#renderFiles(plan);
      const newPorts = ports.filter((port) => !worker?.configuration.ports.includes(port));
      if (worker === undefined)
        await this.#haproxy.start(files, newPorts, { isTransparent: hasPassthrough(plan.routing) });
      else
        await this.#workerLock.run(async () => {
          await this.#recordTraffic();
          await this.#haproxy.reload(files, newPorts);
        });
      log.info({ routes: plan.routing.backends.length }, worker === undefined ? 'started HAProxy' : 'reloaded HAProxy');
      this.#loadProblem = undefined;
      this.#loadBackoff.reset();
      this.#nextLoadAt = clock.now() + MIN_RELOAD_INTERVAL_MS;
    } catch (error) {
      const reason = messageOf(error);
      if (reason !== this.#loadProblem) log.warn({ reason }, 'failed to configure the HTTP proxy');
      // The next pass loads the rest without a delay.
      if (await this.#removeCause(error, plan)) return;
      this.#loadProblem = reason;
      this.#nextLoadAt = clock.now() + this.#loadBackoff.next();
    }
  }

  async #renderFiles(plan: ProxyPlan): Promise<ReadonlyMap<string, string>> {
    return new Map([
      ...renderConfiguration(plan, this.#host),
      ...((await this.#certificates.isStarting()) ? [[paths.starting, ''] as const] : []),
      ...((await this.#awaitsCertificates(plan)) ? [[paths.health, 'state starting\n'] as const] : []),
      [WAITING_MAP, renderMap(this.#entries.waiting)],
      [VERSIONS_MAP, renderMap(this.#entries.versions)],
      [paths.passwordFiles, savedUsers(plan.routing)],
      [paths.certificateList, await this.#certificates.renderList(plan.routing)],
      [paths.defaultCertificate, await this.#certificates.defaultPem(plan.routing.settings.DefaultCertificate)],
    ]);
  }

  /** Leaves out the certificate or the routes that have made a load fail. Returns false if it had another cause. Never rejects. */
  async #removeCause(error: unknown, plan: ProxyPlan): Promise<boolean> {
    const isFromHaproxy =
      error instanceof ExecError || (error instanceof RucheError && error.code === 'haproxy-failed');
    if (!isFromHaproxy) return false;
    const check = async (routing: Routing) =>
      this.#haproxy.checkConfiguration(await this.#renderFiles({ ...plan, routing }));
    try {
      if (await this.#certificates.removeFailing(error.message)) return true;
      return await this.#selection.rejectFailing(plan.routing, check);
    } catch (cause) {
      this.#options.log.warn({ reason: messageOf(cause) }, 'failed to find the routes that HAProxy rejects');
      return false;
    }
  }

  #recordRequest(request: LoggedRequest): void {
    const { time, backend, responseMs, text } = request;
    // The name of a route's backend starts with the ID of its service. Requests without a route are not recorded.
    const [serviceId = ''] = backend.split('.', 1);
    const stack = this.#stacks.get(serviceId);
    if (stack === undefined) return;
    this.#errorRates.noteRequest(request);
    if (!request.isRepeated) this.#histories.record(request, this.#options.clock.now());
    if (responseMs !== undefined) this.#traffic.recordResponseTime(serviceId, responseMs);
    if (this.#plan?.routing.settings.AccessLog !== 'off')
      this.#options.accessLogs?.append(serviceId, stack, time, text);
  }

  async #recordTraffic(): Promise<void> {
    const pid = infoField(await this.#haproxy.command('show info'), 'Pid');
    this.#traffic.record(pid, await this.#haproxy.command('show stat -1 2 -1'));
  }

  async #onPassFailed(error: unknown): Promise<void> {
    const { log } = this.#options;
    log.warn({ reason: messageOf(error) }, 'failed to update the HTTP proxy');
    this.#worker = undefined;
    this.#failedPasses += 1;
    // A single failure is normal if HAProxy has just exited.
    if (this.#failedPasses > 1) this.#publishReport(messageOf(error));
    if (this.#failedPasses < MAX_FAILED_PASSES) return;
    this.#failedPasses = 0;
    try {
      await this.#haproxy.kill();
    } catch (cause) {
      log.warn({ reason: messageOf(cause) }, 'failed to stop HAProxy');
    }
  }

  #configurationOf(routing: Routing): ConfigurationId {
    const id = this.#configurationIds.get(routing) ?? configurationId(routing, this.#host);
    this.#configurationIds.set(routing, id);
    return id;
  }

  #publishReport(failure: string | undefined): void {
    const toLine = (text: string) => sanitizeLine(text.replaceAll(/\s+/g, ' ')).slice(0, MAX_PROXY_MESSAGE);
    const RejectedCertificates = [...this.#certificates.rejected]
      .slice(0, MAX_REJECTED_CERTIFICATES)
      .map(([Host, reason]) => ({ Host, Reason: toLine(reason) }));
    const omitted = summarizeOmissions(this.#omissions);
    const OmittedRoutes = omitted.slice(0, MAX_OMISSIONS).map((each) => ({ ...each, Reason: toLine(each.Reason) }));
    const problem = failure ?? (omitted.length > MAX_OMISSIONS ? TOO_MANY_OMISSIONS : undefined);
    const { busyTasks: BusyTasks, streamingTasks: StreamingTasks } = this.#drains;
    const { healthProblem, floating, zone } = this.#failover.report;
    this.#setReport({
      Ports: this.#worker?.configuration.ports ?? [],
      ...(this.#settingsDigest !== undefined && { SettingsDigest: this.#settingsDigest }),
      ...(problem !== undefined && { Problem: toLine(problem) }),
      ...(RejectedCertificates.length > 0 && { RejectedCertificates }),
      ...(OmittedRoutes.length > 0 && { OmittedRoutes }),
      ...(BusyTasks.length > 0 && { BusyTasks }),
      ...(StreamingTasks.length > 0 && { StreamingTasks }),
      ...this.#errorRates.report,
      ...(healthProblem !== undefined && { HealthProblem: toLine(healthProblem) }),
      ...(floating && { Floating: { ...floating, ...(floating.Problem && { Problem: toLine(floating.Problem) }) } }),
      ...(zone && { Zone: { ...zone, ...(zone.Problem && { Problem: toLine(zone.Problem) }) } }),
    });
  }

  #setReport(report: ProxyReport | undefined): void {
    if (equalCanonical(report, this.#report)) return;
    this.#report = report;
    this.#options.onReport();
  }
}

/** HAProxy would drop the log silently. */
function accessLogProblem({ routing }: ProxyPlan): string | undefined {
  if (routing.settings.AccessLog !== 'local' || existsSync(SYSLOG_SOCKET)) return undefined;
  return `the access log is lost, because ${SYSLOG_SOCKET} does not exist: start a syslog daemon, or change --access-log`;
}
