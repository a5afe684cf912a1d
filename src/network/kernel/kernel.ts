import { networkError } from '../errors.ts';
import type { Batch } from '../plan/commands.ts';
import { differences, leadsTo, type NodeState, unsettledTasks, withoutLinks } from '../plan/diff.ts';
import type { Item, Link } from '../plan/items.ts';
import { LINK_PREFIX, MACHINE } from '../plan/names.ts';
import type { NodePlan } from '../plan/plan.ts';
import { FAMILIES, type RuleSet } from '../plan/rules.ts';
import { itemsOf, readingScript } from './read-state.ts';

/** Runs a program of the operating system on a text; gives what it wrote. Rejects with what it said when it fails. */
export type RunOnText = (command: readonly string[], input: string) => Promise<string>;

/**
 * Looks again after each change: what came in between, or a line that failed because somebody else had done it, is mended by the next one. So
 * often a change is tried before it is told as failed.
 */
const MOST_ROUNDS = 5;
/** Tasks whose namespaces differ or can't be read even then are left out, which leaves a round to make the rest, and one to look at it. */
const ROUNDS_FOR_ALL = MOST_ROUNDS - 2;

export interface KernelOptions {
  readonly run: RunOnText;
  /** Names of all namespaces of the machine. */
  readonly list: () => Promise<readonly string[]>;
  /** Whether a namespace is a sandbox of this daemon. */
  readonly isSandbox: (namespace: string) => boolean;
}

/** What there is, and the namespaces of tasks that can't be read: who may change its network can fill it with more than anybody reads. */
export interface Look {
  readonly state: NodeState;
  readonly unread: ReadonlySet<string>;
}

/** The networks of a node in its kernel. */
export class NetworkKernel {
  readonly #options: KernelOptions;
  /** Unknown at first, and while it changes. */
  #made: NodePlan | undefined;
  #doubted: ReadonlySet<string> | 'all' = new Set();
  #linksUp: Promise<void> = Promise.resolve();
  #leftOut: ReadonlySet<string> = new Set();
  /** What failed last before a task was left out, if anything did. */
  whyLeftOut: unknown;
  /** By family and namespace: the rules that were given last, and how nft lists them; unknown until the first look after that. */
  readonly #rules = new Map<string, { readonly rules: RuleSet; listing?: string }>();

  constructor(options: KernelOptions) {
    this.#options = options;
  }

  /**
   * The namespaces of tasks that can't be made as planned: a container that may change its network put something in the way. They are tried again
   * when there is doubt about all namespaces, and hold up nobody else until then.
   */
  get leftOut(): ReadonlySet<string> {
    return this.#leftOut;
  }

  /**
   * Makes the kernel hold what is planned, and nothing else of ours. Rejects with `network-not-as-planned`. Looks at what is there for the first
   * time, where there is doubt, and where a change fails: else what was made last is known to be there, and only what differs from it is work.
   */
  async make(wanted: NodePlan): Promise<void> {
    if (this.#doubted === 'all') this.#leftOut = new Set();
    let plan = without(wanted, this.#leftOut);
    const doubted = this.#doubted === 'all' ? new Set<string>() : this.#doubted;
    let made = this.#doubted === 'all' ? undefined : this.#made;
    this.#doubted = new Set();
    this.#made = undefined;
    let failure: unknown;
    for (let round = 0; round < MOST_ROUNDS; round++) {
      const isSure = made !== undefined && doubted.size === 0;
      const [looked] = await Promise.allSettled([this.#look(plan, made, doubted)]);
      if (looked.status === 'rejected') {
        // Most likely a namespace went while it was looked at.
        failure = looked.reason;
        made = undefined;
        continue;
      }
      let { state } = looked.value;
      const { unread } = looked.value;
      if (round >= ROUNDS_FOR_ALL) {
        const unsettled = unread.union(new Set(unsettledTasks(plan, state, this.#options.isSandbox)));
        if (unsettled.size > 0) this.whyLeftOut = failure;
        this.#leftOut = this.#leftOut.union(unsettled);
        [plan, state] = [without(plan, unsettled), without(state, unsettled)];
      }
      const stages = differences(plan, state, this.#options.isSandbox);
      const { done, failures } = await this.#run(stages, round > 0);
      const isDone = failures.length === 0;
      // Namespaces of tasks that came since the look hold nothing yet.
      const reached = new Map([...plan].filter(([name]) => this.#options.isSandbox(name) || state.has(name)));
      if ((stages.length === 0 && unread.isSubsetOf(this.#leftOut)) || (isSure && isDone)) {
        this.#made = reached;
        return;
      }
      failure = failures[0];
      if (!isSure)
        for (const one of stages.flat()) {
          const { program, namespace = MACHINE } = one;
          if (program === 'nft') this.#noteRules(namespace, done.has(one) ? plan.get(namespace) : undefined);
        }
      made = isDone && made !== undefined ? reached : undefined;
    }
    throw networkError('network-not-as-planned', { cause: failure });
  }

  /** Whether there is a sandbox, also of an earlier process that did not get to its removal. Reads one directory. */
  async hasSandboxes(): Promise<boolean> {
    return (await this.#options.list()).some(this.#options.isSandbox);
  }

  /** Somebody else may have changed something in these namespaces, or anywhere: the next `make` looks at what is there. */
  doubt(namespaces?: readonly string[]): void {
    if (namespaces === undefined) this.#doubted = 'all';
    else if (this.#doubted !== 'all') this.#doubted = new Set([...this.#doubted, ...namespaces]);
  }

  /** A namespace of this name is new, whatever there was before it. */
  noteNew(namespace: string): void {
    if (this.#leftOut.has(namespace)) this.#leftOut = this.#leftOut.difference(new Set([namespace]));
    if (this.#made === undefined) return;
    const made = new Map(this.#made);
    made.delete(namespace);
    this.#made = made;
  }

  /** What there is: of what is in doubt as it is read, of all else as it was made. */
  async #look(plan: NodePlan, made: NodePlan | undefined, doubted: ReadonlySet<string>): Promise<Look> {
    if (made === undefined) return this.read(plan);
    const there = new Set([MACHINE, ...(await this.#options.list())]);
    const known = stillThere(made, plan, there);
    if (doubted.size === 0) return { state: known, unread: new Set() };
    const { state, unread } = await this.read(plan, doubted.union(neverSeen(made, plan, there)));
    return { state: new Map([...without(known, unread), ...state]), unread };
  }

  /** What there is of what is planned, and of ours besides; in these namespaces alone, if any are named. */
  async read(plan: NodePlan, only?: ReadonlySet<string>): Promise<Look> {
    const { list, isSandbox } = this.#options;
    const there = (await list()).filter((name) => plan.has(name) || isSandbox(name));
    const names = [MACHINE, ...there].filter((name) => only?.has(name) !== false);
    const unread = new Set<string>();
    const read = await Promise.all(
      names.map(async (name) => {
        try {
          return [[name, await this.#readOne(name, plan.get(name) ?? [])] as const];
        } catch (error) {
          if (name === MACHINE || isSandbox(name)) throw error;
          unread.add(name);
          return [];
        }
      }),
    );
    return { state: new Map(read.flat()), unread };
  }

  /** What there is of ours in the machine's own namespace, whoever made it. */
  readMachine(): Promise<readonly Item[]> {
    return this.#readOne(MACHINE, []);
  }

  async #readOne(namespace: string, planned: readonly Item[]): Promise<readonly Item[]> {
    const text = await this.#options.run(
      commandOf({ program: 'sh', ...(namespace !== MACHINE && { namespace }) }),
      readingScript(planned),
    );
    return itemsOf({
      text,
      planned,
      isOurs: (device) => namespace !== MACHINE || device.startsWith(LINK_PREFIX),
      rulesOf: (family, listing) => this.#rulesOf(`${family} ${namespace}`, listing),
    });
  }

  /** Nothing is known of rules that somebody changed, or that an earlier process gave. */
  #rulesOf(table: string, listing: string): RuleSet | undefined {
    const given = this.#rules.get(table);
    if (given === undefined) return undefined;
    given.listing ??= listing;
    return given.listing === listing ? given.rules : undefined;
  }

  /** Called after they were given; `planned` is absent where it is not known whether they were. */
  #noteRules(namespace: string, planned: readonly Item[] | undefined): void {
    for (const family of FAMILIES) {
      const rules = planned?.find((item) => item.kind === 'rules' && item.family === family);
      if (rules?.kind === 'rules' && rules.rules !== undefined)
        this.#rules.set(`${family} ${namespace}`, { rules: rules.rules });
      else this.#rules.delete(`${family} ${namespace}`);
    }
  }

  /** Runs what has no part in what is planned. A namespace that is gone needs nothing any more. */
  async runAll(batches: readonly Batch[]): Promise<void> {
    await Promise.allSettled(batches.map((one) => this.#options.run(commandOf(one), one.text)));
  }

  /** Resolves when all links that were made pass packets on: who is told of a change need not wait for those of new tasks. */
  async linksUp(): Promise<void> {
    await this.#linksUp;
  }

  /** Gives the programs what they are to do, stage by stage. */
  async apply(stages: readonly (readonly Batch[])[]): Promise<void> {
    const { failures } = await this.#run(stages, false);
    if (failures.length > 0) throw failures[0];
  }

  /** Ends with the stage in which something fails; `isForced`: goes on with all that it does not concern. */
  async #run(
    stages: readonly (readonly Batch[])[],
    isForced: boolean,
  ): Promise<{ readonly done: ReadonlySet<Batch>; readonly failures: readonly unknown[] }> {
    // What is for one task goes no further there: another device than ours may have the name.
    const isShared = ({ namespace = MACHINE }: Batch) => namespace === MACHINE || this.#options.isSandbox(namespace);
    const run = (one: Batch) => this.#options.run(commandOf(one, isForced && isShared(one)), one.text);
    const done = new Set<Batch>();
    const failures: unknown[] = [];
    for (const stage of stages) {
      const waits = stage.filter(({ program }) => program === 'wait');
      await Promise.all(
        stage
          .filter((one) => !waits.includes(one))
          .map((one) =>
            run(one).then(
              () => done.add(one),
              (error: unknown) => failures.push(error),
            ),
          ),
      );
      if (failures.length > 0 && !isForced) break;
      // One whose namespace has gone meanwhile is waited for no more.
      if (waits.length > 0)
        this.#linksUp = Promise.allSettled([this.#linksUp, ...waits.map((one) => this.#untilUp(one))]).then(
          () => undefined,
        );
    }
    return { done, failures };
  }

  /** Since Linux 6.8 the kernel looks at a link again when it is asked for it, so that the first answer is enough. */
  async #untilUp(one: Batch): Promise<void> {
    const { run } = this.#options;
    // It fails where one of them is gone.
    const states = await run(commandOf(one), one.text).catch(() => 'state UNKNOWN');
    if (/state (?!UP )/.test(states)) await run(commandOf({ ...one, program: 'sh' }), askingUntilUp(one.text));
  }
}

/** At most 2 s. One that is gone is not waited for. */
function askingUntilUp(questions: string): string {
  const states = `printf '%s' '${questions}' | ip -o -force -batch - 2> /dev/null`;
  return `i=0; while ${states} | grep -qv 'state UP' && [ $i -lt 200 ]; do i=$((i+1)); sleep 0.01; done\n`;
}

function without(items: NodeState, namespaces: ReadonlySet<string>): NodeState {
  return namespaces.size === 0 ? items : new Map([...items].filter(([name]) => !namespaces.has(name)));
}

/** What is left of what was made: with a namespace go all links that lead into it. One that is new holds nothing of ours. */
function stillThere(made: NodePlan, plan: NodePlan, there: ReadonlySet<string>): NodeState {
  const isLeft = (link: Link) => leadsTo(link).every((namespace) => made.has(namespace) && there.has(namespace));
  const names = [...new Set([...made.keys(), ...plan.keys()])].filter((name) => there.has(name));
  return new Map(names.map((name) => [name, withoutLinks(made.get(name) ?? [], isLeft)]));
}

/**
 * The namespaces that came since the last plan was made, and those that are to be linked to them. An engine may have put a link there: with one of
 * its ends read and the other taken for missing, it would be deleted as broken.
 */
function neverSeen(made: NodePlan, plan: NodePlan, there: ReadonlySet<string>): ReadonlySet<string> {
  const isNew = (namespace: string) => there.has(namespace) && !made.has(namespace);
  const leadsToNew = (item: Item) => item.kind === 'link' && leadsTo(item).some(isNew);
  return new Set([...plan].flatMap(([name, items]) => (isNew(name) || items.some(leadsToNew) ? name : [])));
}

/** The program of a batch, which reads the batch's text; `isForced`: goes on behind a line that fails. */
export function commandOf({ program, namespace }: Omit<Batch, 'text'>, isForced = false): readonly string[] {
  const inside = namespace === undefined ? [] : ['nsenter', `--net=/run/netns/${namespace}`];
  switch (program) {
    case 'ip':
    case 'wait':
    case 'bridge':
      return [
        program === 'wait' ? 'ip' : program,
        ...(namespace === undefined ? [] : ['-n', namespace]),
        ...(isForced ? ['-force'] : []),
        '-batch',
        '-',
      ];
    case 'nft':
      return [...inside, 'nft', '-f', '-'];
    case 'sh':
      return [...inside, 'sh', '-s'];
  }
}
