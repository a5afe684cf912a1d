import { type Cancel, type Clock, messageOf } from '../../base/index.ts';
import type { Item, Sysctl } from '../plan/items.ts';
import type { NodePlan } from '../plan/plan.ts';
import { commandLine, type RunWithInput } from './kernel.ts';
import { sysctlItems, tunnelLinks, tunnelsMatchPlan, tunnelsScript } from './read-state.ts';
import type { OpenSysctl, Sysctls } from './sysctls.ts';

/** The polling interval. Drift should be repaired within two seconds, which leaves one second for the repair. */
const POLL_INTERVAL_MS = 1_000;

const READ_FAILED_MESSAGE = 'failed to read sysctls; drift detection may be delayed';

export interface DriftPollerOptions {
  readonly sysctls: Sysctls;
  readonly run: RunWithInput;
  readonly clock: Clock;
  readonly log: { warn(fields: Readonly<Record<string, unknown>>, message: string): void };
  /** Called when these namespaces no longer match the plan. */
  readonly onDrift: (namespaces: readonly string[]) => void;
}

/** The state that each poll reads. */
interface Watched {
  /** The planned sysctls, by namespace and name. */
  readonly sysctls: ReadonlyMap<string, ReadonlyMap<string, Sysctl>>;
  /** The plans of the namespaces that have tunnels. */
  readonly tunnels: NodePlan;
}

type Unopened = ReadonlyArray<readonly [namespace: string, names: readonly string[]]>;

/**
 * Polls once per second for drift that the kernel sends no events for: sysctls, and the ports and peers of WireGuard
 * tunnels. Sysctls are read from files that stay open. Only tunnels need child processes on each poll: one shell, plus
 * two `wg` and one `tr` per tunnel.
 */
export class DriftPoller {
  readonly #options: DriftPollerOptions;
  #plan: NodePlan = new Map();
  /** Computed by the first poll after a change. */
  #watched: Watched | undefined;
  /**
   * The open files by namespace and name. The value is `undefined` if a sysctl was missing or unreadable. It is retried
   * after the next change.
   */
  readonly #open = new Map<string, Map<string, OpenSysctl | undefined>>();
  #isChanging = false;
  /** Whether a poll was postponed because a change was in progress. */
  #isDue = false;
  #isOpening = false;
  #isCheckingTunnels = false;
  #cancelPoll: Cancel | undefined;

  constructor(options: DriftPollerOptions) {
    this.#options = options;
  }

  /** Sets a new plan and pauses polling until `resume`. */
  expect(plan: NodePlan): void {
    this.#plan = plan;
    this.#watched = undefined;
    this.#isChanging = true;
  }

  /** Resumes polling after the plan has been applied. */
  resume(): void {
    this.#isChanging = false;
    if (this.#isDue) this.#poll();
    else this.#cancelPoll ??= this.#options.clock.after(POLL_INTERVAL_MS, () => this.#poll());
  }

  close(): void {
    this.#cancelPoll?.();
    this.#cancelPoll = undefined;
    this.#isDue = false;
    this.expect(new Map());
    this.#closeSysctls(() => true);
  }

  #poll(): void {
    this.#isDue = this.#isChanging;
    if (this.#isDue) return;
    this.#cancelPoll = this.#options.clock.after(POLL_INTERVAL_MS, () => this.#poll());
    const drifted = this.#readSysctls();
    // Skip the namespaces that are about to be repaired, so that they are not reported twice.
    if (!this.#isOpening) void this.#openSysctls(this.#unopened().filter(([namespace]) => !drifted.has(namespace)));
    if (!this.#isCheckingTunnels) void this.#checkTunnels();
  }

  #currentWatched(): Watched {
    if (this.#watched !== undefined) return this.#watched;
    const watched = watchedState(this.#plan);
    this.#closeSysctls((namespace, name, sysctl) => sysctl === undefined || !watched.sysctls.get(namespace)?.has(name));
    this.#watched = watched;
    return watched;
  }

  /** Reports and returns the namespaces in which a sysctl differs from the plan. */
  #readSysctls(): ReadonlySet<string> {
    const { sysctls } = this.#currentWatched();
    const drifted = new Set<string>();
    // A sysctl that differs is also reopened, because its namespace may have been replaced by one with the same name.
    this.#closeSysctls((namespace, name, sysctl) => {
      if (sysctl === undefined) return false;
      try {
        const value = sysctl.read();
        if (value !== undefined && satisfies(value, sysctls.get(namespace)?.get(name))) return false;
        if (value !== undefined) drifted.add(namespace);
        return true;
      } catch (error) {
        this.#options.log.warn({ namespace, name, error: messageOf(error) }, READ_FAILED_MESSAGE);
        sysctl.close();
        this.#open.get(namespace)?.set(name, undefined);
        return false;
      }
    });
    if (drifted.size > 0) this.#options.onDrift([...drifted]);
    return drifted;
  }

  #closeSysctls(shouldClose: (namespace: string, name: string, sysctl: OpenSysctl | undefined) => boolean): void {
    for (const [namespace, open] of this.#open) {
      for (const [name, sysctl] of open) {
        if (!shouldClose(namespace, name, sysctl)) continue;
        sysctl?.close();
        open.delete(name);
      }
      if (open.size === 0) this.#open.delete(namespace);
    }
  }

  /** Opens the new sysctls and reads them immediately. */
  async #openSysctls(unopened: Unopened): Promise<void> {
    if (unopened.length === 0) return;
    this.#isOpening = true;
    for (const [namespace, names] of unopened) {
      const opened = await this.#options.sysctls.open(namespace, names).catch((error: unknown) => {
        if (this.#plan.has(namespace))
          this.#options.log.warn({ namespace, error: messageOf(error) }, READ_FAILED_MESSAGE);
        return undefined;
      });
      const fresh = names.map((name) => [name, opened?.get(name)] as const);
      this.#open.set(namespace, new Map([...(this.#open.get(namespace) ?? []), ...fresh]));
      if (!this.#plan.has(namespace)) this.#closeSysctls((other) => other === namespace);
    }
    this.#isOpening = false;
    if (!this.#isChanging) this.#readSysctls();
  }

  #unopened(): Unopened {
    const directories = new Map<string, boolean>();
    const isInKernel = (name: string) => {
      const directory = optionalDirectory(name);
      if (!directories.has(directory)) directories.set(directory, this.#options.sysctls.has(directory));
      return directories.get(directory);
    };
    return [...this.#currentWatched().sysctls].flatMap(([namespace, planned]) => {
      const names = [...planned.keys()].filter((name) => !this.#open.get(namespace)?.has(name) && isInKernel(name));
      return names.length === 0 ? [] : [[namespace, names] as const];
    });
  }

  async #checkTunnels(): Promise<void> {
    const { onDrift, run } = this.#options;
    this.#isCheckingTunnels = true;
    for (const [namespace, planned] of this.#currentWatched().tunnels) {
      const [result] = await Promise.allSettled([
        run(commandLine({ program: 'sh', namespace }), tunnelsScript(planned)),
      ]);
      // A failed query counts as drift. The reconciler then finds and reports the cause.
      const matches = (items: readonly Item[]) =>
        result.status === 'fulfilled' && tunnelsMatchPlan(result.value, items);
      // The plan may have changed during the query.
      const current = this.#plan.get(namespace);
      if (current !== undefined && !matches(planned) && !matches(current)) onDrift([namespace]);
    }
    this.#isCheckingTunnels = false;
  }
}

/**
 * Returns the directory of a sysctl that the kernel may lack. The limits of the neighbor table exist only in the initial
 * namespace, and the other directories appear with their modules.
 */
function optionalDirectory(name: string): string {
  return name.slice(0, name.includes('/neigh/default/') ? name.lastIndexOf('/') : name.indexOf('/'));
}

/** A setting that replaces a kernel default is satisfied by every other value. */
function satisfies(value: string, planned: Sysctl | undefined): boolean {
  return planned?.kernelDefault === undefined ? value === planned?.value : value !== planned.kernelDefault;
}

function watchedState(plan: NodePlan): Watched {
  const sysctls = [...plan].flatMap(([namespace, items]) => {
    const values = sysctlItems(items).map((sysctl) => [sysctl.name, sysctl] as const);
    return values.length === 0 ? [] : [[namespace, new Map(values)] as const];
  });
  return {
    sysctls: new Map(sysctls),
    tunnels: new Map([...plan].filter(([, items]) => tunnelLinks(items).length > 0)),
  };
}
