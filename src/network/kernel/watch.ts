import { type Cancel, type Clock, messageOf } from '../../base/index.ts';
import type { Item } from '../plan/items.ts';
import { MACHINE } from '../plan/names.ts';
import type { NodePlan } from '../plan/plan.ts';
import { eventOf, toldOf } from './events.ts';
import type { RunOnText } from './kernel.ts';
import { Patrol } from './drift-poller.ts';
import { changesByOthers, RULES_MONITOR } from './nft-events.ts';
import type { Switches } from './sysctls.ts';

/** Runs a program that goes on; calls back for what it writes, and once when it has ended by itself. Gives what ends it. */
export type Follow = (
  command: readonly string[],
  heard: { readonly data: (chunk: Buffer) => void; readonly end: (why: string) => void },
) => Cancel;

/** Between the first sign of damage and the look, ms: what a hand does, and what we do ourselves, comes in several steps. */
const SETTLE_MS = 250;
/** Between two looks, ms: another program that wants something else must not cost a processor. */
const REST_MS = 1_000;
/** Before a program that ended is started again, ms. */
const RETRY_MS = 5_000;

/** Of links, addresses, routes and neighbours in all namespaces that the machine has a number for. */
const MONITOR = ['ip', '-o', 'monitor', 'all-nsid', 'link', 'address', 'route', 'neigh', 'netconf'];

export interface KernelWatchOptions {
  readonly follow: Follow;
  readonly switches: Switches;
  readonly run: RunOnText;
  readonly clock: Clock;
  readonly log: { warn(facts: Readonly<Record<string, unknown>>, event: string): void };
  /** Something there is not as planned any more, in these namespaces; without any: wherever rules are. */
  readonly onDamage: (namespaces: readonly string[] | undefined) => void;
}

/**
 * Hears from the kernel when something that is planned changes, whoever did it. What we change ourselves is as planned in the end, and no
 * damage. What the kernel does not tell of is left to a `Patrol`, whose rounds are all the work there is as long as nothing changes.
 */
export class KernelWatch {
  readonly #options: KernelWatchOptions;
  readonly #patrol: Patrol;
  #plan: NodePlan = new Map();
  /** By namespace: how each subject is told of while it is as planned. Made when the first event of a namespace comes. */
  readonly #told = new Map<string, ReadonlyMap<string, string | undefined>>();
  /** By the numbers under which the kernel tells of them. */
  #namespaces: ReadonlyMap<number, string> = new Map();
  /** By namespace: the subjects that are not as planned. */
  readonly #damaged = new Map<string, Set<string>>();
  /** Rules were lost or changed, nobody knows where: it is looked first where the packets of all tasks pass, and then everywhere. */
  #lostRules: 'crossings' | 'everywhere' | undefined;
  #isChanging = false;
  readonly #programs = new Map<readonly string[], Cancel>();
  #cancelLook: Cancel | undefined;

  constructor(options: KernelWatchOptions) {
    this.#options = options;
    this.#patrol = new Patrol(options);
  }

  /** From now on this is planned, and in the making until `attend`: nothing is damage as long as we are at it ourselves. */
  expect(plan: NodePlan): void {
    this.#plan = plan;
    this.#told.clear();
    this.#isChanging = true;
    this.#patrol.expect(plan);
    if (this.#programs.size > 0) return;
    const onLost = () => {
      this.#lostRules = 'crossings';
      this.#lookSoon();
    };
    this.#begin(MONITOR, () => byLine((line) => this.#hear(line)));
    this.#begin(RULES_MONITOR, () => changesByOthers(onLost));
  }

  /** All that is planned is there: has the kernel tell also of the namespaces that are new. */
  async attend(): Promise<void> {
    const { run, log } = this.#options;
    this.#isChanging = false;
    this.#patrol.attend();
    this.#lookSoon();
    const known = new Set([MACHINE, ...this.#namespaces.values()]);
    const lines = [...this.#plan.keys()].filter((name) => !known.has(name)).map((name) => `netns set ${name} auto\n`);
    if (lines.length === 0) return;
    try {
      // One that has a number already, or is not there yet, holds up no other.
      const script = 'ip -force -batch - 2> /dev/null; ip -j netns list-id';
      // As `ip` writes it.
      const list = JSON.parse(await run(['sh', '-c', script], lines.join(''))) as readonly Numbered[];
      this.#namespaces = new Map(list.flatMap(({ nsid, name }) => (name === undefined ? [] : [[nsid, name] as const])));
    } catch (error) {
      log.warn({ error: messageOf(error) }, 'changes of networks by others may be seen late');
    }
  }

  /** Where it hears of changes. */
  get namespaces(): readonly string[] {
    return [...this.#plan.keys()];
  }

  close(): void {
    this.#patrol.close();
    for (const cancel of this.#programs.values()) cancel();
    this.#programs.clear();
    this.#cancelLook?.();
    this.#cancelLook = undefined;
    this.#damaged.clear();
    this.#lostRules = undefined;
  }

  #begin(command: readonly string[], reader: () => (chunk: Buffer) => void): void {
    const { clock, follow, log } = this.#options;
    const end = (why: string) => {
      log.warn({ program: command[0], why }, 'changes of networks by others are seen late');
      this.#programs.set(
        command,
        clock.after(RETRY_MS, () => this.#begin(command, reader)),
      );
    };
    this.#programs.set(command, follow(command, { data: reader(), end }));
  }

  #hear(line: string): void {
    const event = eventOf(line);
    if (event === undefined) return;
    const { namespaceId, subject, now } = event;
    const namespace = namespaceId === undefined ? MACHINE : this.#namespaces.get(namespaceId);
    if (namespace === undefined) return;
    const planned = this.#plannedIn(namespace);
    if (!planned.has(subject)) return;
    const damaged = this.#damaged.get(namespace) ?? new Set();
    if (now === planned.get(subject)) damaged.delete(subject);
    else this.#damaged.set(namespace, damaged.add(subject));
    if (damaged.size > 0) this.#lookSoon();
  }

  /** The machine and its sandboxes: few, whereas a look at all tasks takes seconds on a busy machine. */
  #crossings(): readonly string[] {
    const hasBridge = (items: readonly Item[]) => items.some((item) => item.kind === 'link' && item.type === 'bridge');
    return [...this.#plan].flatMap(([namespace, items]) =>
      namespace === MACHINE || hasBridge(items) ? [namespace] : [],
    );
  }

  #plannedIn(namespace: string): ReadonlyMap<string, string | undefined> {
    const known = this.#told.get(namespace);
    if (known !== undefined) return known;
    const told = (this.#plan.get(namespace) ?? []).flatMap(toldOf);
    const planned = new Map<string, string | undefined>();
    const ambiguous = new Set<string>();
    for (const { subject, now } of told) {
      if (planned.has(subject)) ambiguous.add(subject);
      planned.set(subject, now);
    }
    // Of an address that several links have nobody knows which of them has lost it: it goes with its link.
    for (const subject of ambiguous) planned.delete(subject);
    this.#told.set(namespace, planned);
    return planned;
  }

  #lookSoon(): void {
    this.#cancelLook ??= this.#options.clock.after(SETTLE_MS, () => this.#look());
  }

  #look(): void {
    const { clock, onDamage } = this.#options;
    this.#cancelLook = undefined;
    if (this.#isChanging) return;
    const namespaces = [...this.#damaged].flatMap(([namespace, subjects]) => {
      // What went a moment before it was taken out of the plan is no loss.
      const planned = this.#plannedIn(namespace);
      return [...subjects].some((subject) => planned.has(subject)) ? [namespace] : [];
    });
    const lost = this.#lostRules;
    if (namespaces.length === 0 && lost === undefined) return;
    // One that was made anew has another number.
    this.#namespaces = new Map();
    const crossings = lost === 'crossings' ? this.#crossings() : [];
    onDamage(lost === 'everywhere' ? undefined : [...new Set([...namespaces, ...crossings])]);
    this.#damaged.clear();
    this.#lostRules = lost === 'crossings' ? 'everywhere' : undefined;
    this.#cancelLook = clock.after(REST_MS, () => this.#look());
  }
}

/** A namespace as `ip netns` lists it; without a name where it has none. */
interface Numbered {
  readonly nsid: number;
  readonly name?: string;
}

function byLine(hear: (line: string) => void): (chunk: Buffer) => void {
  let rest = '';
  return (chunk) => {
    const lines = `${rest}${chunk}`.split('\n');
    rest = lines.pop() ?? '';
    for (const line of lines) hear(line);
  };
}
