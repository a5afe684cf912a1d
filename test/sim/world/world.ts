import { AssertionFailed, type Cancel, messageOf, type Random, RucheError } from '../../../src/base/index.ts';
import type { Manager } from '../../../src/manager/index.ts';
import { type NodeId, type NodeRole, newId } from '../../../src/model/index.ts';
import type { View } from '../../../src/store/index.ts';
import type { Request } from '../plan/request.ts';
import { hostNames, type Scenario } from '../plan/scenario.ts';
import { type Micros, ms, type Process, pick, streamOf, Timeline, Trace } from '../virtual/index.ts';
import { Client } from '../workload/client.ts';
import { Ledger } from '../workload/ledger.ts';
import { founding } from './bootstrap.ts';
import { changeText } from './change-text.ts';
import { Daemon } from './daemon.ts';
import { type Backup, Host } from './host.ts';
import { ManagerCalls } from './manager-calls.ts';
import { MemberNetwork } from './member-network.ts';
import { shortId } from './message-text.ts';
import { Network } from './network.ts';
import type { Observer } from './observer.ts';
import { nodeOf, Registrar } from './registrar.ts';
import type { Seams } from './seams.ts';
import { installNeeded } from './versions.ts';

/** How long systemd waits before it starts an ended daemon again. */
const RESTART: Micros = ms(1_000);

const LOOK_EVERY: Micros = ms(1_000);

/** What broke in a run. */
export interface Failure {
  readonly invariant: string;
  readonly text: string;
  readonly atMs: number;
}

export interface WorldOptions {
  readonly scenario: Scenario;
  readonly seams: Seams;
  readonly onLine?: (line: string) => void;
}

/** A manager that runs. */
export interface RunningManager {
  readonly host: Host;
  readonly manager: Manager;
  readonly process: Process;
}

/** A cluster on virtual time: machines, the daemons on them, the network between, a client, and who watches. */
export class World {
  readonly scenario: Scenario;
  readonly timeline: Timeline;
  readonly trace: Trace;
  readonly network: Network;
  /** Between managers. */
  readonly members: MemberNetwork;
  readonly hasSeveralManagers: boolean;
  readonly hosts = new Map<string, Host>();
  readonly client: Client;
  readonly ledger = new Ledger();
  /** How often each fault, request, answer, log event and rare branch was reached. */
  readonly counts = new Map<string, number>();
  readonly observers: Observer[] = [];
  failure: Failure | undefined;
  /** The last one that was made. */
  backup: Backup | undefined;
  /** A survivor serves: what was seen until now may never have happened for it. */
  onEpoch: () => void = () => undefined;
  readonly #calls: ManagerCalls;
  readonly #seams: Seams;
  readonly #daemons = new Map<Host, Daemon>();
  /** The one that leads, as far as it knows. */
  #serving: Manager | undefined;
  #servedTerm = 0;
  #servedEpoch = 1;
  #stopWatching: Cancel = () => undefined;
  /** The state of the manager that served before. */
  #lastView: View | undefined;
  #hasBegun = false;
  readonly #ids: Random;
  readonly #registrar: Registrar;
  /** Which manager the client asks. */
  readonly #choice: Random;

  constructor({ scenario, seams, onLine }: WorldOptions) {
    const { seed, plan } = scenario;
    this.scenario = scenario;
    this.#seams = seams;
    this.timeline = new Timeline(streamOf(seed, 'order'));
    this.trace = new Trace(this.timeline, onLine);
    const note = (who: string, what: string) => this.trace.note(who, what);
    const count = (what: string) => this.count(what);
    this.network = new Network({ timeline: this.timeline, random: streamOf(seed, 'network'), seams, note, count });
    this.#choice = streamOf(seed, 'client choice');
    this.#ids = streamOf(seed, 'ids');
    const { managers, workers } = hostNames(plan);
    this.hasSeveralManagers = managers.length > 1;
    this.members = new MemberNetwork({ timeline: this.timeline, random: streamOf(seed, 'members'), count });
    this.#calls = new ManagerCalls({ timeline: this.timeline, random: streamOf(seed, 'calls'), count });
    for (const name of [...managers, ...workers]) {
      const host = new Host({
        name,
        // A new id is of the kind that it is made for.
        nodeId: newId(this.#ids) as NodeId,
        isManager: managers.includes(name),
        managers,
        seed,
        timeline: this.timeline,
        random: streamOf(seed, `disk ${name}`),
        skipSync: seams.skipSync,
        onContainer: (on, event) => {
          note(on.name, `container ${event.kind} ${event.labels['com.docker.swarm.task.name'] ?? shortId(event.id)}`);
          for (const observer of this.observers) observer.container?.(on, event);
        },
        count,
      });
      this.hosts.set(name, host);
    }
    const server = () => pick(this.#choice, [...this.managers()]);
    this.#registrar = new Registrar({
      timeline: this.timeline,
      random: streamOf(seed, 'registrar'),
      managers: () => this.managers(),
      onJoined: (host) => this.start(host),
    });
    const { answersEarly } = seams;
    this.client = new Client({
      ledger: this.ledger,
      random: streamOf(seed, 'client'),
      server,
      note,
      count,
      answersEarly,
    });
  }

  /** Begins: the first manager makes the swarm, the others join. */
  begin(): void {
    const [founder] = this.hosts.values();
    if (founder !== undefined) this.start(founder);
    const look = () => {
      for (const observer of this.observers) observer.looked?.(this.view());
      this.timeline.after(LOOK_EVERY, look);
    };
    this.timeline.after(LOOK_EVERY, look);
  }

  host(name: string): Host | undefined {
    return this.hosts.get(name);
  }

  /** The state as the serving manager has it. */
  view(): View | undefined {
    return this.#serving?.view();
  }

  /** Resolves when a running manager shows all that was committed before this call. */
  readBarrier({ manager, process }: RunningManager): Promise<void> {
    return process.receive(this.#seams.readBarrier(manager));
  }

  /** Those that run, whether they lead or not. */
  *managers(): Generator<RunningManager> {
    for (const [host, { manager, process }] of this.#daemons)
      if (manager !== undefined && process.isAlive) yield { host, manager, process };
  }

  /** The machine of the one that leads, as far as it knows. */
  leader(): Host | undefined {
    for (const { host, manager } of this.managers()) if (manager === this.#serving) return host;
    return undefined;
  }

  /** What a client asks for, and what a person does after it. */
  ask(request: Request): void {
    const host = request.kind === 'removeNode' ? this.hosts.get(request.node) : undefined;
    if (host !== undefined && request.kind === 'removeNode') host.joinsAs = request.thenAs;
    this.client.send(request);
  }

  daemon(host: Host): Daemon | undefined {
    return this.#daemons.get(host);
  }

  /** Since when no fault touches the machine, nor any manager's: what must happen within a time is timed from here. */
  calmSince(host?: Host): Micros {
    let since = host?.calmFrom ?? 0;
    for (const other of this.hosts.values()) if (other.isManager) since = Math.max(since, other.calmFrom);
    return since;
  }

  count(what: string): void {
    this.counts.set(what, (this.counts.get(what) ?? 0) + 1);
  }

  /** Something is wrong: the run ends. The first failure counts. */
  fail(invariant: string, text: string): void {
    if (this.failure !== undefined) return;
    this.failure = { invariant, text, atMs: this.timeline.now / 1000 };
    this.trace.note('invariant', `${invariant}: ${text}`);
  }

  /** Starts the machine's daemon; again and again while its disk is full, as systemd would. */
  start(host: Host): void {
    if (this.#daemons.has(host) || !host.hasPower || host.isJoining) return;
    const { seed } = this.scenario;
    const daemon = new Daemon({
      host,
      timeline: this.timeline,
      random: streamOf(seed, `daemon ${host.name} ${this.counts.get('daemon started') ?? 0}`),
      network: this.network,
      seams: this.#seams,
      log: this.#logOf(host),
      bootstrap: host.isManager && !this.#hasBegun ? founding(host, this.scenario.plan) : undefined,
      members: this.members,
      calls: this.#calls,
      onStopping: (taskId) => {
        for (const observer of this.observers) observer.stopping?.(host, taskId);
      },
      onServing: (manager) => this.#serve(manager),
      onLeading: (term) => {
        for (const observer of this.observers) observer.led?.(host, term);
      },
      onServedOut: (manager) => this.#serveNoMore(manager),
      onFatal: (error) => this.#end(host, daemon, messageOf(error)),
      onRole: (role) => this.#follow(host, daemon, role),
      onRemoved: () => this.#setUp(host, daemon),
      onQuarantined: (what, error) => this.fail('no-quarantine', `${what}: ${messageOf(error)}`),
      onRecovered: (what) => this.count(`branch ${what}`),
    });
    this.#daemons.set(host, daemon);
    host.startedAt = this.timeline.now;
    this.count('daemon started');
    this.trace.note(host.name, 'daemon started');
    daemon.start().catch((error: unknown) => this.#notStarted(host, daemon, error));
  }

  /** The daemon is gone without a word of its own. With power the machine's kernel tells the other sides. */
  kill(host: Host, { tellsPeers }: { readonly tellsPeers: boolean }): void {
    const daemon = this.#daemons.get(host);
    if (daemon === undefined) return;
    this.#daemons.delete(host);
    this.#forget(daemon, host);
    for (const thread of daemon.threads) thread.kill();
    if (!tellsPeers) return;
    this.network.reset(daemon.process);
    this.members.reset(daemon.logThread);
  }

  /** A clean stop; `then` is called when nothing of the daemon is left. */
  stop(host: Host, then: () => void): void {
    const daemon = this.#daemons.get(host);
    if (daemon === undefined) {
      then();
      return;
    }
    daemon.process.receive(daemon.stop()).then(
      () => {
        // It may have been killed, or started anew, meanwhile.
        if (this.#daemons.get(host) === daemon) this.kill(host, { tellsPeers: true });
        then();
      },
      (error: unknown) => this.fail('stops-cleanly', `${host.name}: ${messageOf(error)}`),
    );
  }

  #serve(manager: Manager): void {
    const { term } = manager.leadership();
    this.#noteEpoch(manager.view());
    // One that was cut off, or busy, may not know yet that another leads or has led.
    if (this.hasSeveralManagers && term < this.#servedTerm) return;
    if (this.#serving !== undefined && this.#serving.leadership().term >= term) return;
    if (this.#serving !== undefined) this.#serveNoMore(this.#serving);
    this.#servedTerm = term;
    this.#serving = manager;
    for (const observer of this.observers) observer.served?.(this.#lastView, manager.view());
    this.#stopWatching = manager.watch((commit) => {
      for (const changed of commit.changes) {
        const text = changeText(changed, manager.view());
        if (text !== undefined) this.trace.note('store', `${commit.index} ${text}`);
      }
      for (const observer of this.observers) observer.committed?.(commit, manager.view());
    });
    if (!this.#hasBegun) this.#join(manager);
  }

  #noteEpoch(view: View): void {
    const epoch = view.cluster()?.Internal.Epoch ?? this.#servedEpoch;
    if (epoch === this.#servedEpoch) return;
    this.count('branch new epoch');
    [this.#servedEpoch, this.#servedTerm, this.#lastView] = [epoch, 0, undefined];
    for (const host of this.hosts.values()) host.disturb(this.timeline.now);
    this.ledger.beginAt(view);
    this.onEpoch();
  }

  #serveNoMore(manager: Manager): void {
    if (this.#serving !== manager) return;
    this.#stopWatching();
    this.#lastView = manager.view();
    this.#serving = undefined;
  }

  /** What `swarm join` will do: the nodes are known before their agents come. */
  #join(manager: Manager): void {
    this.#hasBegun = true;
    const [, ...all] = this.hosts.values();
    const { joinWithinMs } = this.scenario.plan.cluster;
    const others = joinWithinMs === undefined ? all : all.filter(({ isManager }) => isManager);
    for (const [at, host] of all.slice(others.length).entries())
      this.#registrar.admit(host, ms(((joinWithinMs ?? 0) * at) / all.length));
    manager
      .update((_view, now) => ({
        preconditions: [],
        changes: others.map((host) => ({ kind: 'put', table: 'node', object: nodeOf(host, now), newVersion: true })),
      }))
      .then(() => {
        for (const host of others) this.start(host);
      });
  }

  /** A daemon is what the cluster says; a worker keeps nothing of the managers' log. */
  #follow(host: Host, daemon: Daemon, role: NodeRole): void {
    if (this.#daemons.get(host) !== daemon) return;
    const isManager = role === 'manager';
    if (!isManager && !host.isManager) host.forgetLog();
    if (isManager === host.isManager) return;
    host.isManager = isManager;
    host.disturb(this.timeline.now);
    this.count(`branch ${isManager ? 'manager' : 'worker'} out of a ${isManager ? 'worker' : 'manager'}`);
    this.trace.note(host.name, `is a ${role} now`);
    this.stop(host, () => this.start(host));
  }

  /** The cluster has removed the node: a person sets its machine up anew, and it joins as another one. */
  #setUp(host: Host, daemon: Daemon): void {
    if (this.#daemons.get(host) !== daemon) return;
    this.count('branch removed node joins again');
    this.kill(host, { tellsPeers: true });
    host.setUp(newId(this.#ids) as NodeId);
    this.#registrar.admit(host);
  }

  #forget(daemon: Daemon, host: Host): void {
    if (daemon.manager === undefined) return;
    this.network.unlisten(host.name);
    this.#serveNoMore(daemon.manager);
    this.client.serverLost(daemon.manager);
  }

  #end(host: Host, daemon: Daemon, reason: string): void {
    if (this.#daemons.get(host) !== daemon) return;
    this.trace.note(host.name, `daemon ended: ${reason}`);
    this.count('branch daemon ended by itself');
    const { failSync: _once, ...faults } = host.disk.faults;
    host.disk.faults = faults;
    host.disturb(this.timeline.now + RESTART);
    this.kill(host, { tellsPeers: true });
    this.timeline.after(RESTART, () => this.start(host));
  }

  #notStarted(host: Host, daemon: Daemon, error: unknown): void {
    const isOutage = error instanceof RucheError && (error.code === 'log-disk-full' || error.code === 'log-failed');
    if (isOutage) this.#end(host, daemon, messageOf(error));
    else this.fail('daemon-starts', `${host.name}: ${messageOf(error)}`);
  }

  #logOf(host: Host) {
    const log = (level: string) => (facts: Readonly<Record<string, unknown>>, event: string) => {
      const reason = facts.reason ?? facts.error;
      this.count(`log ${event}`);
      this.trace.note(host.name, `${level} ${event}${typeof reason === 'string' ? `: ${reason}` : ''}`);
      if (facts.code === 'version-too-old') installNeeded(this, facts.nodeId);
      const isBug = facts.error instanceof AssertionFailed || brokenEvents.has(event);
      if (level === 'error' && isBug) this.fail('no-broken-assertion', `${host.name} ${event}: ${String(reason)}`);
    };
    return { debug: () => undefined, info: log('info'), warn: log('warn'), error: log('error') };
  }
}

/** What manager and agent log where a bug of their own was caught. */
const brokenEvents: ReadonlySet<string> = new Set([
  'loop failed',
  'watcher failed',
  'commit not dispatched',
  'assignments not sent',
  'loop asks to act and decides nothing',
  'task status dropped',
  'message not handled',
  'session failed',
]);
