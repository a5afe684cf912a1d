/** Of nft: those that look at packets of IP, at what a device sends, and at frames of bridges. */
export const FAMILIES = ['inet', 'netdev', 'bridge'] as const;

export type TableFamily = (typeof FAMILIES)[number];

/** The content of a table of ours in one namespace, by name. */
export interface RuleSet {
  readonly family: TableFamily;
  readonly sets: ReadonlyMap<string, NftSet>;
  readonly chains: ReadonlyMap<string, readonly string[]>;
}

/** A set, or a map, whose elements lead somewhere. */
export interface NftSet {
  /** As nft declares it: `set` or `map`, and its type. */
  readonly kind: 'set' | 'map';
  readonly type: string;
  readonly elements: readonly string[];
}

/** Elements for which a busy set has room at least; it grows by doubling. */
const LEAST_ROOM = 256;

/** For one that every packet is looked up in: told how large it may get, the kernel takes a table of that size, which is faster than one that grows. */
export function busy(set: NftSet): NftSet {
  const room = 2 ** Math.ceil(Math.log2(Math.max(LEAST_ROOM, set.elements.length)));
  return { ...set, type: `${set.type}; size ${room}` };
}

/** We have one of each family in a namespace. */
export function tableOf(family: TableFamily): string {
  return `${family} ruche_networks`;
}

/** Is there while `ruche network doctor` follows packets. */
export const DOCTOR_TABLE = 'inet ruche_doctor';

/** A chain without rules that each of our transactions adds, or adds again: by it they are told from those of others. */
export const SIGNATURE = 'by_ruche';

/** What `nft -f` makes the table of. Equal rules give equal text. */
export function tableText({ family, sets, chains }: RuleSet): string {
  const lines = [
    ...[...sets].sort(byName).map(([name, set]) => `  ${set.kind} ${name} { type ${set.type};${elementsText(set)} }`),
    ...[...chains]
      .sort(byName)
      .flatMap(([name, rules]) => [`  chain ${name} {`, ...rules.map((rule) => `    ${rule}`), '  }']),
  ];
  return `table ${tableOf(family)} {\n${lines.join('\n')}\n}`;
}

function byName([a]: readonly [string, unknown], [b]: readonly [string, unknown]): number {
  return a < b ? -1 : 1;
}

function elementsText({ elements }: NftSet): string {
  return elements.length === 0 ? '' : ` elements = { ${[...elements].sort().join(', ')} };`;
}

/** What was compared already: many namespaces hold the same rules. */
const compared = new WeakMap<RuleSet, WeakMap<RuleSet, readonly string[]>>();

/**
 * The lines that make rules of others, in one transaction, which connections do not notice: what changed and no more, so that one service
 * among a thousand takes as long as one alone; none where nothing differs. `before`: what the table holds, where that is known.
 */
export function ruleLines(before: RuleSet | undefined, after: RuleSet): readonly string[] {
  if (before === undefined) return signedLines(before, after);
  const known = compared.get(after) ?? new WeakMap<RuleSet, readonly string[]>();
  const lines = known.get(before) ?? signedLines(before, after);
  compared.set(after, known.set(before, lines));
  return lines;
}

function signedLines(before: RuleSet | undefined, after: RuleSet): readonly string[] {
  const lines = changeLines(before, after);
  return lines.length === 0 ? lines : [...lines, `add chain ${tableOf(after.family)} ${SIGNATURE}`];
}

function changeLines(before: RuleSet | undefined, after: RuleSet): readonly string[] {
  const table = tableOf(after.family);
  if (before === undefined || !hasSameFrame(before, after))
    // nft deletes only what is there, and adding what is there changes nothing.
    return [`add table ${table}`, `delete table ${table}`, tableText(after)];
  const gone = [...before.chains.keys()].filter((name) => !after.chains.has(name));
  const changed = [...after.chains].filter(([name, rules]) => before.chains.get(name)?.join('\n') !== rules.join('\n'));
  return [
    ...[...after.sets].flatMap(([name, set]) =>
      elementLines(`delete element ${table} ${name}`, extra(before.sets.get(name), set)),
    ),
    // Before any rule, for rules may lead to each other.
    ...changed.filter(([name]) => !before.chains.has(name)).map(([name]) => `add chain ${table} ${name}`),
    ...changed.flatMap(([name, rules]) => [
      ...(before.chains.has(name) ? [`flush chain ${table} ${name}`] : []),
      ...rules.slice(isHooked(rules) ? 1 : 0).map((rule) => `add rule ${table} ${name} ${rule}`),
    ]),
    ...[...after.sets].flatMap(([name, set]) =>
      elementLines(`add element ${table} ${name}`, extra(set, before.sets.get(name))),
    ),
    ...gone.flatMap((name) => [`flush chain ${table} ${name}`, `delete chain ${table} ${name}`]),
  ];
}

/** Whether the sets and the hooks are the same. They change with the version, as a busy set grows, or as a task comes into the network of published ports. */
function hasSameFrame(before: RuleSet, after: RuleSet): boolean {
  const frame = ({ sets, chains }: RuleSet) =>
    [
      ...[...sets].map(([name, { kind, type }]) => `${kind} ${name} ${type}`),
      ...[...chains].filter(([, rules]) => isHooked(rules)).map(([name, rules]) => `${name} ${rules[0]}`),
    ]
      .sort()
      .join('\n');
  return frame(before) === frame(after);
}

function isHooked(rules: readonly string[]): boolean {
  return rules[0]?.startsWith('type ') === true;
}

/** Elements of the first that the second lacks. */
function extra(one: NftSet | undefined, other: NftSet | undefined): readonly string[] {
  const known = new Set(other?.elements);
  return (one?.elements ?? []).filter((element) => !known.has(element)).sort();
}

function elementLines(command: string, elements: readonly string[]): readonly string[] {
  return elements.length === 0 ? [] : [`${command} { ${elements.join(', ')} }`];
}
