import { type Log, Semaphore } from '../../base/index.ts';
import type { Netlink } from '../../os/index.ts';
import { networkError } from '../errors.ts';
import type { Batch, ProgramBatch } from '../plan/commands.ts';
import { DELETE_USED_FLOWS_SCRIPT } from '../plan/conntrack.ts';
import {
  diffPlan,
  linkedNamespaces,
  linksOf,
  type NodeState,
  unconvergedTaskNamespaces,
  withoutLinks,
} from '../plan/diff.ts';
import type { Item, Link } from '../plan/items.ts';
import { HOST_NAMESPACE, LINK_PREFIX } from '../plan/names.ts';
import type { NodePlan } from '../plan/plan.ts';
import { type RuleSet, replacesTable, type TableFamily } from '../plan/rules.ts';
import { parseState, readStateScript } from './read-state.ts';
import { TaskTables } from './task-tables.ts';

/** Runs a command with `input` on stdin and returns its stdout. Rejects with its error output if it fails. */
export type RunWithInput = (command: readonly string[], input: string) => Promise<string>;

/** What each round of a reconciliation passes to the next. */
interface Reconciliation {
  /** The desired plan without the excluded namespaces. */
  plan: NodePlan;
  /** The namespaces that must be read from the kernel. */
  readonly invalidated: Set<string>;
  /** What the other namespaces are known to contain. Without it, all are read. */
  applied: NodePlan | undefined;
  /** The first error of the previous round. */
  failure: unknown;
}

/**
 * The number of attempts before a change fails. The state is read again after each attempt, so the next one repairs
 * concurrent changes and commands that failed because another process had already run them.
 */
const MAX_ROUNDS = 5;
/**
 * After this many rounds, task namespaces that still differ or cannot be read are excluded. That leaves one round to
 * apply the rest of the plan and one to verify it.
 */
const ROUNDS_BEFORE_EXCLUSION = MAX_ROUNDS - 2;

/** The limit on concurrent commands. Hundreds of them would slow each other down until they time out. */
const MAX_COMMANDS = 8;

const NFT = ['nft', '-f', '-'];

export interface KernelOptions {
  readonly run: RunWithInput;
  readonly netlink: Pick<Netlink, 'apply' | 'waitUntilUp' | 'recordTable' | 'replayTable'>;
  /** Lists all named network namespaces on the host. */
  readonly list: () => Promise<readonly string[]>;
  /** Whether a namespace is a sandbox of this daemon. */
  readonly isSandbox: (namespace: string) => boolean;
  readonly log?: Pick<Log, 'warn'>;
}

/**
 * The actual state, and the task namespaces that could not be read. A container with CAP_NET_ADMIN can create more
 * objects than the output limit allows.
 */
export interface ObservedState {
  readonly state: NodeState;
  readonly unreadable: ReadonlySet<string>;
}

/** Reads a node's network state from the kernel and applies plans to it. */
export class NetworkKernel {
  readonly #options: KernelOptions;
  readonly #commands = new Semaphore(MAX_COMMANDS);
  readonly #taskTables: TaskTables;
  /** The last applied plan. Undefined at first and during a change. */
  #applied: NodePlan | undefined;
  #invalidated: ReadonlySet<string> | 'all' = new Set();
  #linksUp: Promise<void> = Promise.resolve();
  #excluded: ReadonlySet<string> = new Set();
  /** The last error, if any, before a task's namespace was excluded. */
  exclusionCause: unknown;
  /** The last applied rules and their nft listing, by namespace and family. The next read fills in the listing. */
  readonly #rules = new Map<string, Map<TableFamily, { readonly rules: RuleSet; listing?: string }>>();

  constructor(options: KernelOptions) {
    this.#options = options;
    const runNft = (path: string, text: string) => this.#execute(['nsenter', `--net=${path}`, ...NFT], text);
    this.#taskTables = new TaskTables({ netlink: options.netlink, runNft, log: options.log });
  }

  /**
   * Task namespaces to which the plan cannot be applied, because a container with CAP_NET_ADMIN has made a conflicting
   * change. They are skipped so that they do not block other tasks, and are retried when all namespaces are
   * invalidated.
   */
  get excluded(): ReadonlySet<string> {
    return this.#excluded;
  }

  /**
   * Applies the plan and removes all other objects that Ruche manages. Rejects with `network-setup-failed`.
   *
   * The kernel state is read on the first call, for invalidated namespaces, and for those in which a change failed.
   * Otherwise the plan is compared with the last applied plan.
   */
  async reconcile(desired: NodePlan): Promise<void> {
    if (this.#invalidated === 'all') this.#excluded = new Set();
    const progress: Reconciliation = {
      plan: without(desired, this.#excluded),
      invalidated: new Set(this.#invalidated === 'all' ? [] : this.#invalidated),
      applied: this.#invalidated === 'all' ? undefined : this.#applied,
      failure: undefined,
    };
    this.#invalidated = new Set();
    this.#applied = undefined;
    for (let round = 0; round < MAX_ROUNDS; round++) {
      const observed = await this.#observeRound(progress, round);
      const appliedPlan = observed && (await this.#applyRound(progress, observed, round));
      if (appliedPlan === undefined) continue;
      this.#applied = appliedPlan;
      for (const namespace of this.#rules.keys()) if (!desired.has(namespace)) this.#rules.delete(namespace);
      return;
    }
    throw networkError('network-setup-failed', { cause: progress.failure });
  }

  /** Returns the state that a round starts from, or `undefined` if it could not be read. */
  async #observeRound(progress: Reconciliation, round: number): Promise<ObservedState | undefined> {
    const [result] = await Promise.allSettled([this.#observe(progress.plan, progress.applied, progress.invalidated)]);
    if (result.status === 'rejected') {
      // Most likely a namespace was removed while it was being read.
      progress.failure = result.reason;
      progress.applied = undefined;
      await this.#restoreSandboxFiles();
      return undefined;
    }
    if (round < ROUNDS_BEFORE_EXCLUSION) return result.value;
    const { state, unreadable } = result.value;
    const differing = unconvergedTaskNamespaces(progress.plan, state, this.#options.isSandbox);
    const unconverged = unreadable.union(new Set(differing));
    if (unconverged.size > 0) this.exclusionCause = progress.failure;
    this.#excluded = this.#excluded.union(unconverged);
    progress.plan = without(progress.plan, unconverged);
    return { state: without(state, unconverged), unreadable };
  }

  /** A crash while a sandbox is created or removed can leave a file that is not a namespace, and cannot be read. */
  async #restoreSandboxFiles(): Promise<void> {
    const { isSandbox, list, netlink } = this.#options;
    const sandboxes = (await list()).filter(isSandbox);
    const requests = sandboxes.map((name) => ({ object: 'namespace', action: 'add', name }) as const);
    // If this fails, so does the next read, whose error is reported.
    await Promise.allSettled([netlink.apply(HOST_NAMESPACE, requests)]);
  }

  /** Applies the differences. Returns the part of the plan that is now in effect, unless another round is needed. */
  async #applyRound(
    progress: Reconciliation,
    { state, unreadable }: ObservedState,
    round: number,
  ): Promise<NodePlan | undefined> {
    const { plan, applied, invalidated } = progress;
    const { isSandbox } = this.#options;
    const isFromCache = applied !== undefined && invalidated.size === 0;
    // A repair verifies the sandboxes that it recreates.
    const recreated = isFromCache ? [] : [...plan.keys()].filter((name) => isSandbox(name) && !state.has(name));
    for (const name of recreated) invalidated.add(name);

    const stages = diffPlan(plan, state, isSandbox);
    const batches = stages.flat();
    const { done, failures } = await this.#run(stages, round > 0);
    const mustVerify = batches.some((batch) => this.#needsVerification(batch, applied, invalidated));
    const isLastRound = failures.length === 0 && !mustVerify && unreadable.isSubsetOf(this.#excluded);
    for (const batch of batches.filter(({ program }) => program === 'nft')) {
      const { namespace = HOST_NAMESPACE } = batch;
      // Rules can be recognized later only if the next round reads their listing.
      const isReadNext = !isLastRound && (applied === undefined || invalidated.has(namespace));
      this.#recordRules(namespace, isReadNext && done.has(batch) ? plan.get(namespace) : undefined);
    }

    // Task namespaces that were created after the read are still empty.
    const appliedPlan = new Map([...plan].filter(([name]) => isSandbox(name) || state.has(name)));
    if (isLastRound) return appliedPlan;
    progress.failure = failures[0];
    if (failures.length > 0) for (const namespace of changedNamespaces(stages, plan, state)) invalidated.add(namespace);
    if (applied !== undefined) progress.applied = appliedPlan;
    return undefined;
  }

  /**
   * Whether a batch's namespace must be read again afterward. That is the case for a repair, which may not have the
   * intended effect. Adding the rules to a namespace that an engine has just created is not a repair.
   */
  #needsVerification(
    { program, namespace = HOST_NAMESPACE }: Batch,
    applied: NodePlan | undefined,
    invalidated: ReadonlySet<string>,
  ): boolean {
    if (applied === undefined) return true;
    const isNewTask = !applied.has(namespace) && !this.#options.isSandbox(namespace);
    return invalidated.has(namespace) && !(isNewTask && program === 'nft');
  }

  /** Whether any sandbox exists, including one that an earlier daemon did not remove. Reads one directory. */
  async hasSandboxes(): Promise<boolean> {
    return (await this.#options.list()).some(this.#options.isSandbox);
  }

  /** Makes the next `reconcile` read these namespaces (by default, all), which another process may have changed. */
  invalidate(namespaces?: readonly string[]): void {
    if (namespaces === undefined) this.#invalidated = 'all';
    else if (this.#invalidated !== 'all') this.#invalidated = new Set([...this.#invalidated, ...namespaces]);
  }

  /** Records that this namespace was just created, and discards what is cached under its name. */
  markCreated(namespace: string): void {
    if (this.#excluded.has(namespace)) this.#excluded = this.#excluded.difference(new Set([namespace]));
    if (this.#applied === undefined) return;
    const applied = new Map(this.#applied);
    applied.delete(namespace);
    this.#applied = applied;
  }

  /** Returns the actual state: invalidated namespaces from the kernel, and the others from the last applied plan. */
  async #observe(
    plan: NodePlan,
    applied: NodePlan | undefined,
    invalidated: ReadonlySet<string>,
  ): Promise<ObservedState> {
    if (applied === undefined) return this.read(plan);
    const existing = new Set([HOST_NAMESPACE, ...(await this.#options.list())]);
    const cached = remainingState(applied, plan, existing);
    if (invalidated.size === 0) return { state: cached, unreadable: new Set() };
    // The engine may have put a link into a namespace that was created since the last applied plan.
    const created = [...plan.keys()].filter((name) => existing.has(name) && !applied.has(name));
    const { state, unreadable } = await this.read(plan, invalidated.union(new Set(created)));
    return { state: new Map([...withEngineLinks(without(cached, unreadable), plan, state), ...state]), unreadable };
  }

  /** Reads the planned namespaces and all other sandboxes from the kernel, or just those that are in `only`. */
  async read(plan: NodePlan, only?: ReadonlySet<string>): Promise<ObservedState> {
    const { list, isSandbox } = this.#options;
    const existing = (await list()).filter((name) => plan.has(name) || isSandbox(name));
    const names = [HOST_NAMESPACE, ...existing].filter((name) => only?.has(name) !== false);
    const unreadable = new Set<string>();
    const read = await Promise.all(
      names.map(async (name) => {
        try {
          return [[name, await this.#readNamespace(name, plan.get(name) ?? [])] as const];
        } catch (error) {
          if (name === HOST_NAMESPACE || isSandbox(name)) throw error;
          unreadable.add(name);
          return [];
        }
      }),
    );
    return { state: new Map(read.flat()), unreadable };
  }

  /** Reads Ruche's objects in the host namespace, including those that an earlier daemon created. */
  readHost(): Promise<readonly Item[]> {
    return this.#readNamespace(HOST_NAMESPACE, []);
  }

  async #readNamespace(namespace: string, planned: readonly Item[]): Promise<readonly Item[]> {
    const text = await this.#execute(
      commandLine({ program: 'sh', ...(namespace !== HOST_NAMESPACE && { namespace }) }),
      readStateScript(planned),
    );
    return parseState({
      text,
      planned,
      isManaged: (device) => namespace !== HOST_NAMESPACE || device.startsWith(LINK_PREFIX),
      knownRules: (family, listing) => this.#cachedRules(namespace, family, listing),
    });
  }

  /** Returns `undefined` if another process has changed the table or an earlier daemon created it. */
  #cachedRules(namespace: string, family: TableFamily, listing: string): RuleSet | undefined {
    const cached = this.#rules.get(namespace)?.get(family);
    if (cached === undefined) return undefined;
    cached.listing ??= listing;
    return cached.listing === listing ? cached.rules : undefined;
  }

  /** Records the rules that were just applied. `planned` is undefined if it is unknown whether they took effect. */
  #recordRules(namespace: string, planned: readonly Item[] | undefined): void {
    const tables = (planned ?? []).flatMap((item) => (item.kind === 'rules' ? (item.rules ?? []) : []));
    // A known listing still identifies its rules, so a table that the change did not touch needs no rewrite.
    const listed = [...(this.#rules.get(namespace) ?? [])].filter(([, { listing }]) => listing !== undefined);
    this.#rules.set(namespace, new Map([...listed, ...tables.map((rules) => [rules.family, { rules }] as const)]));
  }

  /** Runs commands that are not part of the plan. Errors are ignored, because a namespace may have been removed. */
  async runAll(batches: readonly Batch[]): Promise<void> {
    await Promise.allSettled(batches.map((batch) => this.#runBatch(batch, false)));
  }

  /**
   * Resolves when all new links forward packets. This is separate from `reconcile`, so that acknowledging an update
   * does not wait for the links of new tasks.
   */
  async waitForLinksUp(): Promise<void> {
    await this.#linksUp;
  }

  /** Runs the batches stage by stage. */
  async apply(stages: readonly (readonly Batch[])[]): Promise<void> {
    const { failures } = await this.#run(stages, false);
    if (failures.length > 0) throw failures[0];
  }

  /** Stops after the first stage that has a failure. With `isForced`, runs all commands and stages regardless. */
  async #run(
    stages: readonly (readonly Batch[])[],
    isForced: boolean,
  ): Promise<{ readonly done: ReadonlySet<Batch>; readonly failures: readonly unknown[] }> {
    // Batches for a task's namespace are never forced, because the container may have its own device with the same
    // name.
    const run = (batch: Batch) => this.#runBatch(batch, isForced && !this.#isForTask(batch));
    const done = new Set<Batch>();
    const failures: unknown[] = [];
    for (const stage of stages) {
      const waits = stage.filter((batch) => batch.program === 'wait');
      await Promise.all(
        stage
          .filter(({ program }) => program !== 'wait')
          .map((batch) =>
            run(batch).then(
              () => done.add(batch),
              (error: unknown) => failures.push(error),
            ),
          ),
      );
      if (failures.length > 0 && !isForced) break;
      // Errors are ignored, because the link's namespace may have been removed.
      if (waits.length > 0)
        this.#linksUp = Promise.allSettled([this.#linksUp, ...waits.map(run)]).then(() => undefined);
    }
    return { done, failures };
  }

  async #runBatch(batch: Batch, isForced: boolean): Promise<void> {
    const { netlink } = this.#options;
    const { namespace = HOST_NAMESPACE } = batch;
    if (batch.program === 'wait') return await netlink.waitUntilUp(namespace, batch.links);
    // A link disappears when the namespace of its peer is removed, which often happens during its own deletion.
    if (batch.program === 'netlink')
      return await netlink.apply(namespace, batch.requests, {
        isForced,
        ignoresMissingLinks: batch.isDeletion === true,
      });
    if (batch.program === 'nft' && this.#isForTask(batch) && replacesTable(batch.text))
      return await this.#taskTables.replace(namespace, batch.text);
    await this.#execute(commandLine(batch), batch.text);
  }

  #isForTask({ namespace = HOST_NAMESPACE }: Batch): boolean {
    return namespace !== HOST_NAMESPACE && !this.#options.isSandbox(namespace);
  }

  #execute(command: readonly string[], input: string): Promise<string> {
    return this.#commands.run(() => this.#options.run(command, input));
  }
}

/** Returns the namespaces in which the stages run commands, and those that leave the plan. */
function changedNamespaces(stages: readonly (readonly Batch[])[], plan: NodePlan, state: NodeState): readonly string[] {
  return [
    ...stages.flat().map(({ namespace = HOST_NAMESPACE }) => namespace),
    ...[...state.keys()].filter((namespace) => !plan.has(namespace)),
  ];
}

function without(items: NodeState, namespaces: ReadonlySet<string>): NodeState {
  return namespaces.size === 0 ? items : new Map([...items].filter(([name]) => !namespaces.has(name)));
}

/** Returns what remains of the applied plan. Links vanish with their namespace, and a new namespace is empty. */
function remainingState(applied: NodePlan, plan: NodePlan, existing: ReadonlySet<string>): NodeState {
  const isRemaining = (link: Link) =>
    linkedNamespaces(link).every((namespace) => applied.has(namespace) && existing.has(namespace));
  const names = [...new Set([...applied.keys(), ...plan.keys()])].filter((name) => existing.has(name));
  return new Map(names.map((name) => [name, withoutLinks(applied.get(name) ?? [], isRemaining)]));
}

/**
 * Adds the planned links whose peers were found by a read, because the two ends of a veth pair exist together. An engine
 * creates such links. Reading the sandbox for each new container would take time proportional to its number of tasks.
 */
function withEngineLinks(cached: NodeState, plan: NodePlan, read: NodeState): NodeState {
  const has = (items: readonly Item[] | undefined, name: string) =>
    items !== undefined && linksOf(items).some((link) => link.name === name);
  return new Map(
    [...cached].map(([namespace, items]) => {
      const found = linksOf(plan.get(namespace) ?? []).filter(
        (link) =>
          link.type === 'veth' &&
          link.peer &&
          has(read.get(link.peer.namespace), link.peer.name) &&
          !has(items, link.name),
      );
      return [namespace, found.length === 0 ? items : [...items, ...found]];
    }),
  );
}

/** Returns the prefix that runs a command in a named network namespace, or on the host without a name. */
export function inNamespace(namespace: string | undefined): readonly string[] {
  return namespace === undefined ? [] : ['nsenter', `--net=/run/netns/${namespace}`];
}

/** Returns the command line that reads a batch from stdin. */
function commandLine({ program, namespace }: Omit<ProgramBatch, 'text'>): readonly string[] {
  const inside = inNamespace(namespace);
  switch (program) {
    case 'nft':
      return [...inside, ...NFT];
    case 'wg':
      // wg has no batch mode, so each line holds the arguments of one run.
      return [...inside, 'xargs', '-r', '-x', '-L', '1', 'wg'];
    case 'conntrack':
      // The same, but conntrack prints every flow that it deletes, which could exceed the output limit.
      return [...inside, 'sh', '-c', 'exec xargs -r -L 1 conntrack > /dev/null'];
    case 'conntrack-used':
      return [...inside, 'sh', '-c', DELETE_USED_FLOWS_SCRIPT];
    case 'sh':
      return [...inside, 'sh', '-s'];
  }
}
