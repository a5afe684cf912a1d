import { type Cancel, type Clock, messageOf } from '../../base/index.ts';
import type { Sysctl } from '../plan/items.ts';
import type { NodePlan } from '../plan/plan.ts';
import { sysctlItems } from './read-state.ts';
import type { OpenSysctl, Sysctls } from './sysctls.ts';

/** The polling interval. Drift should be repaired within two seconds, which leaves one second for the repair. */
const POLL_INTERVAL_MS = 1_000;

const READ_FAILED_MESSAGE = 'failed to read sysctls; drift detection may be delayed';

export interface DriftPollerOptions {
  readonly sysctls: Sysctls;
  readonly clock: Clock;
  readonly log: { warn(fields: Readonly<Record<string, unknown>>, message: string): void };
  /** Called when these namespaces no longer match the plan. */
  readonly onDrift: (namespaces: readonly string[]) => void;
}

/** The planned sysctls, by namespace and name. */
type Watched = ReadonlyMap<string, ReadonlyMap<string, Sysctl>>;

type Unopened = ReadonlyArray<readonly [namespace: string, names: readonly string[]]>;

/** Polls the sysctls once per second, because the kernel sends no events for most of them. Their files stay open. */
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
  }

  #currentWatched(): Watched {
    if (this.#watched !== undefined) return this.#watched;
    const watched = watchedState(this.#plan);
    this.#closeSysctls((namespace, name, sysctl) => sysctl === undefined || !watched.get(namespace)?.has(name));
    this.#watched = watched;
    return watched;
  }

  /** Reports and returns the namespaces in which a sysctl differs from the plan. */
  #readSysctls(): ReadonlySet<string> {
    const sysctls = this.#currentWatched();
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
    return [...this.#currentWatched()].flatMap(([namespace, planned]) => {
      const names = [...planned.keys()].filter((name) => !this.#open.get(namespace)?.has(name) && isInKernel(name));
      return names.length === 0 ? [] : [[namespace, names] as const];
    });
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
  return new Map(sysctls);
}
