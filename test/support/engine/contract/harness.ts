import type {
  ContainerCreate,
  ContainerEvent,
  ContainerHealth,
  ContainerInspect,
  ContainerLogOptions,
  ContainerLogRecord,
} from '../../../../src/engine/interface/container.ts';
import type { Engine } from '../../../../src/engine/interface/engine.ts';
import type { ContainerId, Healthcheck } from '../../../../src/model/index.ts';
import { eachRecord } from '../log-records.ts';

/**
 * The behavior of a test container. Real engines run `programs[name]`, and simulated engines emulate the behavior by
 * name.
 */
export type SuiteProgram =
  /** Runs until stopped. Exits immediately with code 3 on SIGTERM. */
  | 'serves'
  /** Exits immediately with code 7. */
  | 'fails'
  /** Exits immediately with code 0. */
  | 'succeeds'
  /** Ignores SIGTERM. */
  | 'ignoresStop'
  /** Uses SIGUSR1 as its stop signal and exits with code 21 on receiving it. */
  | 'ownSignal'
  /** Prints `out 1` and `err 1`, sleeps for 300 ms, then prints `out 2` and `err 2`. */
  | 'talks'
  /** Prints twenty lines to stdout. */
  | 'prints'
  /** Exceeds its 16 MiB memory limit. */
  | 'eatsMemory'
  /** Has a health check that runs every 100 ms and first succeeds on the third run. */
  | 'becomesHealthy'
  /** Has a health check that succeeds four times and then fails. Two failures make it unhealthy. */
  | 'becomesUnhealthy'
  /** Has a health check that never exits. */
  | 'hangsInCheck';

/** The container label that identifies the program to simulated engines. */
export const PROGRAM_LABEL = 'suite.program';

export interface EngineUnderTest {
  readonly engine: Engine;
  /**
   * Creates a new adapter for the same containers, as after a daemon restart. The old adapter has already been closed.
   */
  reopen(): Promise<Engine>;
  /** Removes the engine and its containers. */
  stop(): Promise<void>;
}

export interface EngineSuite {
  readonly name: string;
  start(): Promise<EngineUnderTest>;
  /** An image that is already present and has BusyBox in `/bin`. */
  readonly image: string;
  /** Features that this engine does not support. Their tests are skipped. */
  readonly unsupportedFeatures?: ReadonlyArray<'logs' | 'oom' | 'ownSignal' | 'checks'>;
}

/** The deadline for each engine call. It is long enough for a heavily loaded host. */
export const CALL_TIMEOUT_MS = 30_000;

export const shell = (script: string) => ['/bin/sh', '-c', script];

const CHECK_INTERVAL_NS = 100_000_000;

/** Configures a container that runs until killed, with a health check script that counts its runs in `/tmp/n`. */
const withHealthCheck = (script: string, check: Healthcheck) => ({
  Cmd: shell('echo 0 > /tmp/n; while :; do sleep 0.05; done'),
  Healthcheck: { Test: ['CMD-SHELL', script], Interval: CHECK_INTERVAL_NS, Timeout: 10_000_000_000, ...check },
});

/** A shell snippet that increments and prints the run counter. */
const COUNT_RUNS = 'n=$(($(cat /tmp/n) + 1)); echo $n > /tmp/n; echo check $n';

/** The container configuration of each program. Programs print `waitForReady` once their signal traps are installed. */
const programs: Readonly<Record<SuiteProgram, Partial<ContainerCreate>>> = {
  serves: { Cmd: shell('trap "exit 3" TERM; echo ready; while :; do sleep 0.05; done') },
  fails: { Cmd: shell('exit 7') },
  succeeds: { Cmd: shell('true') },
  ignoresStop: { Cmd: shell('trap "" TERM; echo ready; while :; do sleep 0.05; done') },
  ownSignal: { Cmd: shell('trap "exit 21" USR1; echo ready; while :; do sleep 0.05; done'), StopSignal: 'SIGUSR1' },
  talks: { Cmd: shell('echo out 1; echo err 1 >&2; sleep 0.3; echo out 2; echo err 2 >&2') },
  prints: { Cmd: shell('i=1; while [ $i -le 20 ]; do echo line $i; i=$((i+1)); done') },
  becomesHealthy: withHealthCheck(`${COUNT_RUNS}; test $n -ge 3`, { Retries: 5 }),
  becomesUnhealthy: withHealthCheck(`${COUNT_RUNS}; test $n -le 4`, { Retries: 2 }),
  hangsInCheck: withHealthCheck('sleep 86400', { Retries: 1, Timeout: 300_000_000 }),
  // PID 1 outlives the OOM kill. dockerd 20.10 receives the OOM and exit events separately, and it drops an OOM event
  // that arrives after the exit.
  eatsMemory: {
    Cmd: shell('tail /dev/zero; status=$?; sleep 2; exit $status'),
    HostConfig: { Memory: 16_777_216, MemorySwap: 16_777_216 },
  },
};

export interface TestContainerOptions {
  readonly name?: string;
  readonly labels?: Readonly<Record<string, string>>;
  readonly create?: Partial<ContainerCreate>;
}

/** Wraps the engine under test, records its events, and tracks the containers to remove after each test. */
export class EngineHarness {
  readonly suite: EngineSuite;
  #underTest: EngineUnderTest | undefined;
  #engine: Engine | undefined;
  #count = 0;
  readonly #createdIds = new Set<ContainerId>();
  #events: ContainerEvent[] = [];
  #listeners: (() => void)[] = [];
  #watchController = new AbortController();
  #watchLoop: Promise<void> = Promise.resolve();

  constructor(suite: EngineSuite) {
    this.suite = suite;
  }

  get engine(): Engine {
    if (this.#engine === undefined) throw new Error('the engine has not started');
    return this.#engine;
  }

  async start(): Promise<void> {
    this.#underTest = await this.suite.start();
    this.#engine = this.#underTest.engine;
    await this.#watch();
  }

  async reopen(): Promise<void> {
    await this.#stopWatch();
    await this.engine.close();
    this.#engine = await this.#underTest?.reopen();
    await this.#watch();
  }

  async stop(): Promise<void> {
    await this.#stopWatch();
    await this.#engine?.close();
    await this.#underTest?.stop();
  }

  async removeContainers(): Promise<void> {
    await Promise.all([...this.#createdIds].map((id) => this.engine.removeContainer(id, this.signal())));
    this.#createdIds.clear();
  }

  signal(): AbortSignal {
    return AbortSignal.timeout(CALL_TIMEOUT_MS);
  }

  name(name: string): string {
    return `suite-${name}`;
  }

  containerConfig(program: SuiteProgram, options: TestContainerOptions): ContainerCreate {
    const { HostConfig, ...rest } = programs[program];
    return {
      Image: this.suite.image,
      ...rest,
      ...options.create,
      ...(rest.Healthcheck === undefined
        ? {}
        : { Healthcheck: { ...rest.Healthcheck, ...options.create?.Healthcheck } }),
      HostConfig: { NetworkMode: 'none', ...HostConfig },
      Labels: { [PROGRAM_LABEL]: program, ...options.labels },
    };
  }

  async create(program: SuiteProgram, options: TestContainerOptions = {}): Promise<ContainerId> {
    const name = this.name(options.name ?? `container-${++this.#count}`);
    const id = await this.engine.createContainer(name, this.containerConfig(program, options), {
      signal: this.signal(),
    });
    this.#createdIds.add(id);
    return id;
  }

  async run(program: SuiteProgram, options: TestContainerOptions = {}): Promise<ContainerId> {
    const id = await this.create(program, options);
    await this.engine.startContainer(id, this.signal());
    return id;
  }

  async inspect(id: ContainerId): Promise<ContainerInspect> {
    const found = await this.engine.inspectContainer(id, this.signal());
    if (found === undefined) throw new Error(`container ${id} does not exist`);
    return found;
  }

  /**
   * Resolves once the program has installed its signal traps. Returns immediately if the engine does not support logs.
   */
  async waitForReady(id: ContainerId): Promise<void> {
    if (this.suite.unsupportedFeatures?.includes('logs')) return;
    const follow = { stdout: true, stderr: true, follow: true };
    for await (const record of eachRecord(this.engine.logs(id, follow, this.signal())))
      if (logText(record) === 'ready\n') return;
    throw new Error(`container ${id} exited before it was ready`);
  }

  async waitForExit(id: ContainerId): Promise<ContainerInspect> {
    await this.waitForEvent(id, 'died');
    return this.inspect(id);
  }

  async logs(id: ContainerId, options: ContainerLogOptions): Promise<ContainerLogRecord[]> {
    return Array.fromAsync(eachRecord(this.engine.logs(id, options, this.signal())));
  }

  lifecycleEvents(id: ContainerId): readonly ContainerEvent[] {
    return this.#events.filter((event) => event.id === id && event.kind !== 'oom' && event.kind !== 'healthChanged');
  }

  /** Waits until the container has this health status. The container is inspected again after every event. */
  async waitForHealth(id: ContainerId, status: ContainerHealth['Status']): Promise<ContainerInspect> {
    for (;;) {
      const eventCount = this.#events.length;
      const inspect = await this.inspect(id);
      if (inspect.State.Health?.Status === status) return inspect;
      if (eventCount === this.#events.length) await new Promise<void>((resolve) => this.#listeners.push(resolve));
    }
  }

  /** Returns the number of health change events that the engine has emitted for the container. */
  healthChangeCount(id: ContainerId): number {
    return this.#events.filter((event) => event.id === id && event.kind === 'healthChanged').length;
  }

  /** Waits for an event of this kind. Only the test timeout bounds the wait. */
  async waitForEvent(id: ContainerId, kind: ContainerEvent['kind']): Promise<void> {
    while (!this.#events.some((event) => event.id === id && event.kind === kind)) {
      await new Promise<void>((resolve) => this.#listeners.push(resolve));
    }
  }

  async #watch(): Promise<void> {
    this.#watchController = new AbortController();
    const { signal } = this.#watchController;
    const { promise: listening, resolve, reject } = Promise.withResolvers<void>();
    this.#watchLoop = (async () => {
      for await (const event of this.engine.watch(signal)) {
        if (event === 'listening') resolve();
        else this.#events.push(event);
        for (const wake of this.#listeners.splice(0)) wake();
      }
    })();
    this.#watchLoop.catch(reject);
    await listening;
  }

  async #stopWatch(): Promise<void> {
    this.#watchController.abort();
    await this.#watchLoop;
  }
}

export const logText = (record: ContainerLogRecord) => Buffer.from(record.bytes).toString('utf8');
