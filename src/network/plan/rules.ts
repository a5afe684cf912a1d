import { isSame } from './memoize.ts';

/** The nft table families in use: IP packets, device egress, and bridged frames. */
export const FAMILIES = ['inet', 'netdev', 'bridge'] as const;

export type TableFamily = (typeof FAMILIES)[number];

/** The sets and chains of one of Ruche's tables in one namespace, by name. */
export interface RuleSet {
  readonly family: TableFamily;
  readonly sets: ReadonlyMap<string, NftSet>;
  readonly chains: ReadonlyMap<string, readonly string[]>;
}

export interface NftSet {
  /** The keyword of the nft declaration. */
  readonly kind: 'set' | 'map';
  readonly type: string;
  readonly elements: readonly string[];
}

/** The minimum capacity of a preallocated set. The capacity grows by doubling. */
const MIN_CAPACITY = 256;

/**
 * Declares the size of a set that is searched for every packet. The kernel then uses a fixed-size hash table, which is
 * faster than a resizable one.
 */
export function preallocated(set: NftSet): NftSet {
  const capacity = 2 ** Math.ceil(Math.log2(Math.max(MIN_CAPACITY, set.elements.length)));
  return { ...set, type: `${set.type}; size ${capacity}` };
}

/** Returns the name of Ruche's table. Each namespace has at most one per family. */
export function tableName(family: TableFamily): string {
  return `${family} ruche_networks`;
}

/** This table separates the tasks on a Docker Engine's default bridge. */
export const DOCKER_TABLE = 'bridge ruche_docker';

/** This table exists while `ruche network doctor` traces packets. */
export const DOCTOR_TABLE = 'inet ruche_doctor';

/** An empty chain that Ruche adds in every transaction, to distinguish its changes from those of other processes. */
export const SIGNATURE = 'by_ruche';

/** Renders a table for `nft -f`. Equal rule sets produce equal text. */
export function tableText({ family, sets, chains }: RuleSet): string {
  const lines = [
    ...[...sets].sort(byName).map(([name, set]) => `  ${set.kind} ${name} { type ${set.type};${elementsText(set)} }`),
    ...[...chains]
      .sort(byName)
      .flatMap(([name, rules]) => [`  chain ${name} {`, ...rules.map((rule) => `    ${rule}`), '  }']),
  ];
  return `table ${tableName(family)} {\n${lines.join('\n')}\n}`;
}

function byName([a]: readonly [string, unknown], [b]: readonly [string, unknown]): number {
  return a < b ? -1 : 1;
}

function elementsText({ elements }: NftSet): string {
  return elements.length === 0 ? '' : ` elements = { ${[...elements].sort().join(', ')} };`;
}

/**
 * Returns the commands that change a table in one transaction, without disturbing connections. Only the differences are
 * sent, so updating one service takes the same time however many there are. The list is empty if nothing differs.
 *
 * @param before The table's current contents, if known.
 */
export function ruleLines(before: RuleSet | undefined, after: RuleSet): readonly string[] {
  if (before === after) return [];
  const lines = changeLines(before, after);
  return lines.length === 0 ? lines : [...lines, `add chain ${tableName(after.family)} ${SIGNATURE}`];
}

/** Whether a text of `ruleLines` only creates or replaces one whole table, so that its result depends on no earlier state. */
export function replacesTable(text: string): boolean {
  return /^add table (.+)\ndelete table \1\ntable \1 \{\n(?: .*\n)*\}\nadd chain \1 \w+\n$/.test(text);
}

function changeLines(before: RuleSet | undefined, after: RuleSet): readonly string[] {
  const table = tableName(after.family);
  if (before === undefined || !hasSameStructure(before, after))
    // Deleting a missing table fails, and adding an existing one has no effect.
    return [`add table ${table}`, `delete table ${table}`, tableText(after)];
  const removed = [...before.chains.keys()].filter((name) => !after.chains.has(name));
  const changed = [...after.chains].filter(([name, rules]) => !isSame(before.chains.get(name), rules));
  return [
    ...[...after.sets].flatMap(([name, set]) =>
      elementLines(`delete element ${table} ${name}`, missingElements(before.sets.get(name), set)),
    ),
    // Add all chains before any rules, because rules may jump to other chains.
    ...changed.filter(([name]) => !before.chains.has(name)).map(([name]) => `add chain ${table} ${name}`),
    ...changed.flatMap(([name, rules]) => [
      ...(before.chains.has(name) ? [`flush chain ${table} ${name}`] : []),
      ...rules.slice(isBaseChain(rules) ? 1 : 0).map((rule) => `add rule ${table} ${name} ${rule}`),
    ]),
    ...[...after.sets].flatMap(([name, set]) =>
      elementLines(`add element ${table} ${name}`, missingElements(set, before.sets.get(name))),
    ),
    ...removed.flatMap((name) => [`flush chain ${table} ${name}`, `delete chain ${table} ${name}`]),
  ];
}

/**
 * Whether the set declarations and base chains are the same. They change on an upgrade, when a preallocated set grows,
 * or when a task joins the ingress network.
 */
function hasSameStructure(before: RuleSet, after: RuleSet): boolean {
  const structure = ({ sets, chains }: RuleSet) =>
    [
      ...[...sets].map(([name, { kind, type }]) => `${kind} ${name} ${type}`),
      ...[...chains].filter(([, rules]) => isBaseChain(rules)).map(([name, rules]) => `${name} ${rules[0]}`),
    ]
      .sort()
      .join('\n');
  return structure(before) === structure(after);
}

function isBaseChain(rules: readonly string[]): boolean {
  return rules[0]?.startsWith('type ') === true;
}

/** Returns the elements of the first set that are missing from the second. */
function missingElements(one: NftSet | undefined, other: NftSet | undefined): readonly string[] {
  if (isSame(one?.elements, other?.elements)) return [];
  const existing = new Set(other?.elements);
  return (one?.elements ?? []).filter((element) => !existing.has(element)).sort();
}

function elementLines(command: string, elements: readonly string[]): readonly string[] {
  return elements.length === 0 ? [] : [`${command} { ${elements.join(', ')} }`];
}
