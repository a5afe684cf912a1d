import { type Cancel, type Clock, messageOf } from '../../base/index.ts';
import type { Item } from '../plan/items.ts';
import type { NodePlan } from '../plan/plan.ts';
import { commandOf, type RunOnText } from './kernel.ts';
import { areTunnelsAsPlanned, settingsOf, tunnelsOf, tunnelsScript } from './read-state.ts';
import type { OpenSwitch, Switches } from './sysctls.ts';

/** Between two rounds, ms: of the two seconds in which damage is mended the other is for that. */
const ROUND_MS = 1_000;

const SEEN_LATE = 'switches that others change are seen late';

export interface PatrolOptions {
  readonly switches: Switches;
  readonly run: RunOnText;
  readonly clock: Clock;
  readonly log: { warn(facts: Readonly<Record<string, unknown>>, event: string): void };
  /** Something is not as planned any more in these namespaces. */
  readonly onDamage: (namespaces: readonly string[]) => void;
}

/** What a round reads. */
interface Watched {
  /** By namespace and name: their planned values. */
  readonly switches: ReadonlyMap<string, ReadonlyMap<string, string>>;
  /** The namespaces that have any. */
  readonly tunnels: NodePlan;
}

type Unopened = ReadonlyArray<readonly [namespace: string, names: readonly string[]]>;

/**
 * Reads once a second what the kernel tells nobody of: switches, from files that stay open, and the ports and peers of tunnels. For these
 * alone programs are started in each round: a shell, and in it two `wg` and a `tr` for each tunnel.
 */
export class Patrol {
  readonly #options: PatrolOptions;
  #plan: NodePlan = new Map();
  /** Made by the first round after a change. */
  #watched: Watched | undefined;
  /** By namespace and name; none where it was not there or could not be read, which is tried again after the next change. */
  readonly #open = new Map<string, Map<string, OpenSwitch | undefined>>();
  #isChanging = false;
  /** A round fell into a change. */
  #isDue = false;
  #isOpening = false;
  #isAsking = false;
  #cancelRound: Cancel | undefined;

  constructor(options: PatrolOptions) {
    this.#options = options;
  }

  /** From now on this is planned, and in the making until `attend`. */
  expect(plan: NodePlan): void {
    this.#plan = plan;
    this.#watched = undefined;
    this.#isChanging = true;
  }

  /** All that is planned is there. */
  attend(): void {
    this.#isChanging = false;
    if (this.#isDue) this.#round();
    else this.#cancelRound ??= this.#options.clock.after(ROUND_MS, () => this.#round());
  }

  close(): void {
    this.#cancelRound?.();
    this.#cancelRound = undefined;
    this.#isDue = false;
    this.expect(new Map());
    this.#closeSwitches(() => true);
  }

  #round(): void {
    this.#isDue = this.#isChanging;
    if (this.#isDue) return;
    this.#cancelRound = this.#options.clock.after(ROUND_MS, () => this.#round());
    const damaged = this.#readSwitches();
    // What is about to be mended is not read twice.
    if (!this.#isOpening) void this.#openSwitches(this.#unopened().filter(([namespace]) => !damaged.has(namespace)));
    if (!this.#isAsking) void this.#askTunnels();
  }

  #watchedNow(): Watched {
    if (this.#watched !== undefined) return this.#watched;
    const watched = watchedOf(this.#plan);
    this.#closeSwitches((namespace, name, one) => one === undefined || !watched.switches.get(namespace)?.has(name));
    this.#watched = watched;
    return watched;
  }

  /** Tells of the namespaces where one is turned, and gives them. */
  #readSwitches(): ReadonlySet<string> {
    const { switches } = this.#watchedNow();
    const damaged = new Set<string>();
    // One that differs is opened anew as well: its namespace may have lost its name to another.
    this.#closeSwitches((namespace, name, one) => {
      if (one === undefined) return false;
      try {
        const value = one.read();
        if (value === switches.get(namespace)?.get(name)) return false;
        if (value !== undefined) damaged.add(namespace);
        return true;
      } catch (error) {
        this.#options.log.warn({ namespace, name, error: messageOf(error) }, SEEN_LATE);
        one.close();
        this.#open.get(namespace)?.set(name, undefined);
        return false;
      }
    });
    if (damaged.size > 0) this.#options.onDamage([...damaged]);
    return damaged;
  }

  #closeSwitches(isOver: (namespace: string, name: string, one: OpenSwitch | undefined) => boolean): void {
    for (const [namespace, open] of this.#open) {
      for (const [name, one] of open) {
        if (!isOver(namespace, name, one)) continue;
        one?.close();
        open.delete(name);
      }
      if (open.size === 0) this.#open.delete(namespace);
    }
  }

  /** Opens those that are new, and reads them at once. */
  async #openSwitches(unopened: Unopened): Promise<void> {
    if (unopened.length === 0) return;
    this.#isOpening = true;
    for (const [namespace, names] of unopened) {
      const opened = await this.#options.switches.open(namespace, names).catch((error: unknown) => {
        if (this.#plan.has(namespace)) this.#options.log.warn({ namespace, error: messageOf(error) }, SEEN_LATE);
        return undefined;
      });
      const fresh = names.map((name) => [name, opened?.get(name)] as const);
      this.#open.set(namespace, new Map([...(this.#open.get(namespace) ?? []), ...fresh]));
      if (!this.#plan.has(namespace)) this.#closeSwitches((other) => other === namespace);
    }
    this.#isOpening = false;
    if (!this.#isChanging) this.#readSwitches();
  }

  #unopened(): Unopened {
    const directories = new Map<string, boolean>();
    const isInKernel = (name: string) => {
      const directory = name.slice(0, name.indexOf('/'));
      if (!directories.has(directory)) directories.set(directory, this.#options.switches.has(directory));
      return directories.get(directory);
    };
    return [...this.#watchedNow().switches].flatMap(([namespace, planned]) => {
      const names = [...planned.keys()].filter((name) => !this.#open.get(namespace)?.has(name) && isInKernel(name));
      return names.length === 0 ? [] : [[namespace, names] as const];
    });
  }

  async #askTunnels(): Promise<void> {
    const { onDamage, run } = this.#options;
    this.#isAsking = true;
    for (const [namespace, planned] of this.#watchedNow().tunnels) {
      const [answer] = await Promise.allSettled([run(commandOf({ program: 'sh', namespace }), tunnelsScript(planned))]);
      // Why they can't be asked is found, and told, by who mends them.
      const isSo = (items: readonly Item[]) =>
        answer.status === 'fulfilled' && areTunnelsAsPlanned(answer.value, items);
      // We may have changed them ourselves meanwhile.
      const now = this.#plan.get(namespace);
      if (now !== undefined && !isSo(planned) && !isSo(now)) onDamage([namespace]);
    }
    this.#isAsking = false;
  }
}

function watchedOf(plan: NodePlan): Watched {
  const switches = [...plan].flatMap(([namespace, items]) => {
    const values = settingsOf(items).map(({ name, value }) => [name, value] as const);
    return values.length === 0 ? [] : [[namespace, new Map(values)] as const];
  });
  return {
    switches: new Map(switches),
    tunnels: new Map([...plan].filter(([, items]) => tunnelsOf(items).length > 0)),
  };
}
