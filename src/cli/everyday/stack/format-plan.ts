import { assert, plural, sanitizeLine } from '../../../base/index.ts';
import {
  changedServices,
  describeEffects,
  describeObjectChange,
  describeOmission,
  type FieldChange,
  type Plan,
  questionPhrases,
  shortenDigests,
  withoutRepeatedNotes,
} from '../../../contract/index.ts';
import { hasBuildTag } from '../../../model/index.ts';
import { paint, printable, type Style } from '../../shared/output.ts';

type ServiceChange = Plan['Changes'][number];
type Action = ServiceChange['Action'] | Plan['Objects'][number]['Action'] | FieldChange['Action'];

/** The signs are those of `terraform plan`, so that a log without colors is just as readable. */
const signs: Readonly<Record<Action, readonly [string, Style]>> = {
  none: [' ', 'dim'],
  create: ['+', 'green'],
  add: ['+', 'green'],
  update: ['~', 'yellow'],
  change: ['~', 'yellow'],
  relabel: ['~', 'yellow'],
  restart: ['~', 'yellow'],
  run: ['>', 'yellow'],
  replace: ['!', 'red'],
  remove: ['-', 'red'],
};

const MAX_VALUE_CHARACTERS = 160;
/** When a long value is shortened, this much stays before its first difference. */
const CONTEXT_CHARACTERS = 30;
/** Two values that are longer together get a line each. */
const MAX_PAIR_CHARACTERS = 60;
/** A longer name does not push the values of all other fields to the right. */
const MAX_ALIGNED_NAME = 40;

/** The codes of the warnings about outages and data, which come before all others. */
const URGENT_CODES = new Set([
  'outage',
  'data-at-risk',
  'data-left-behind',
  'no-rollback',
  'no-check',
  ...questionPhrases.keys(),
  'half-protected',
]);
/** The beginning of a longer plan may have left the screen when the prompt appears. */
const SCREEN_LINES = 20;
/** A plan with at most this many lines needs no empty ones between its parts. */
const SHORT_PLAN_LINES = 12;

/** What the client knows beyond the cluster's plan. */
export interface LocalNotes {
  readonly notes?: readonly string[];
  readonly warnings?: readonly string[];
  /** The number of warnings that are left out, because the running revision had them too. */
  readonly omittedWarnings?: number;
}

interface PlanOptions extends LocalNotes {
  /** Names the cluster that the plan is for. */
  readonly cluster: string;
  /** Lists the fields of new services, which are otherwise summarized, and repeats an unchanged placement. */
  readonly isVerbose?: boolean;
}

/** Returns the lines of a plan. Risks to data and outages come first. */
export function formatPlan(complete: Plan, options: PlanOptions): string[] {
  const { cluster, isVerbose, notes = [], warnings = [] } = options;
  const plan = isVerbose ? complete : withoutRepeatedNotes(complete);
  const omittedWarnings = (options.omittedWarnings ?? 0) + complete.Warnings.length - plan.Warnings.length;
  const changes = changedServices(plan);
  const summarized = isVerbose ? [] : changes.filter(isCreation);
  const detailed = changes.filter((change) => !summarized.includes(change));
  const isUnchanged = plan.Unchanged && plan.Objects.length === 0;
  const placement = isVerbose || changes.some(mayRegroup) ? (plan.Placement ?? []) : [];
  const linesOf = (isKept: boolean) =>
    (plan.Omissions ?? []).filter(({ IsKept = false }) => IsKept === isKept).map(describeOmission);
  const risks = [
    ...section('red', 'What the stack has, and this plan lacks:', linesOf(false)),
    ...section('yellow', 'Kept as it is now:', linesOf(true)),
    ...section('red', 'Data that is left behind or at risk:', mergeSubjects(plan.DataWarnings)),
    ...section('red', 'Tasks that do not fit:', formatUnplaced(plan)),
    ...section('yellow', 'Warnings:', formatWarnings(plan, warnings)),
  ];
  const blocks = [
    [`Cluster: ${printable(cluster)}`, ...(isUnchanged ? [] : formatTitle(plan)), ...risks],
    [...summarized.flatMap(summarizeService), ...formatServices(detailed), ...formatObjects(plan.Objects)],
    [
      ...section('yellow', 'Changed by other commands since the last deployment:', formatManualChanges(plan)),
      ...labeled('Placement:', placement),
      ...labeled('Data:', plan.Data ?? []),
      ...labeled('Note:', notes),
      ...(isUnchanged
        ? [`The stack ${plan.Stack} is unchanged. Revision ${plan.Revision} is running.`]
        : formatSummary(plan, detailed, omittedWarnings)),
    ],
  ];
  const isShort = risks.length === 0 && blocks.flat().length <= SHORT_PLAN_LINES;
  const filled = blocks.filter((block) => block.length > 0);
  const lines = filled.flatMap((block, at) => (at === 0 || isShort ? block : ['', ...block]));
  const needsReminder = risks.length > 0 && lines.length > SCREEN_LINES;
  return needsReminder ? [...lines, paint('yellow', 'Read the warnings at the top of this plan.')] : lines;
}

function mayRegroup({ Action, Fields }: ServiceChange): boolean {
  return (
    Action === 'create' ||
    Fields.some(({ Field }) => /placement|ruche\.volume\.standby|ruche\.unreachable\.action/.test(Field))
  );
}

function formatWarnings({ Warnings, WarningDetails = [] }: Plan, local: readonly string[]): string[] {
  const urgent = new Set(WarningDetails.filter(({ Code }) => URGENT_CODES.has(Code)).map(({ Message }) => Message));
  return [
    ...mergeSubjects(Warnings.filter((message) => urgent.has(message))),
    ...local.map(printable),
    ...mergeSubjects(Warnings.filter((message) => !urgent.has(message))),
  ];
}

/** Turns the lines `a: text` and `b: text` into `a, b: text`, and makes them printable. */
function mergeSubjects(lines: readonly string[]): string[] {
  const subjectOf = (line: string) => /^\S+(?=: )/.exec(line)?.[0] ?? '';
  const byText = Map.groupBy(new Set(lines), (line) => line.slice(subjectOf(line).length));
  return Array.from(byText, ([text, group]) => printable(group.map(subjectOf).join(', ') + text));
}

function labeled(label: string, lines: readonly string[]): string[] {
  return mergeSubjects(lines).map((line) => `${paint('bold', label)} ${line}`);
}

const isCreation = ({ Action }: ServiceChange) => Action === 'create';

function section(style: Style, heading: string, lines: readonly string[]): string[] {
  return lines.length === 0 ? [] : [paint(style, heading), ...lines.map((line) => `  ${line}`)];
}

function formatTitle({ Stack, Revision, Current, CopyOf, Adopts }: Plan): string[] {
  const copy = CopyOf === undefined ? '' : `, a copy of revision ${CopyOf}`;
  const from = Current === undefined || Current === Revision ? '' : `${Current} -> `;
  const title = paint('bold', `Plan for stack ${Stack}: revision ${from}${Revision}${copy}`);
  if (Adopts === undefined) return [title];
  return [title, `The services are first saved as revision ${Adopts}, so that a failure can return to them.`];
}

function sign(action: Action): string {
  const [text, style] = signs[action];
  return paint(style, text);
}

/** @param changes Services with the same action and the same effects. */
function formatHeading(changes: readonly ServiceChange[]): string {
  const [first] = changes;
  assert(first !== undefined, 'a heading has a service');
  const names = paint('bold', printable(changes.map(({ Name }) => Name).join(', ')));
  const each = changes.length > 1 ? ' (each)' : '';
  return `${sign(first.Action)} ${first.Action} ${names}${each}: ${printable(describeEffects(first))}`;
}

/** Lists each set of changed fields once, below all services that have it. */
function formatServices(changes: readonly ServiceChange[]): string[] {
  const byFields = Map.groupBy(changes, ({ Action, Fields }) => [Action, ...formatFields(Fields)].join('\n'));
  return [...byFields.values()].flatMap((group) => {
    const byEffects = Map.groupBy(group, (change) => `${describeEffects(change)} ${change.Check}`);
    const headings = [...byEffects.values()].flatMap((same) => [formatHeading(same), ...formatCheck(same[0])]);
    const fields = formatFields(group[0]?.Fields ?? []);
    const scope =
      byEffects.size > 1
        ? paint('dim', group.length === 2 ? '  (both services)' : `  (all ${group.length} services)`)
        : '';
    return [...headings, ...fields.map((line, at) => `    ${line}${at === 0 ? scope : ''}`)];
  });
}

function formatCheck({ Check }: Pick<ServiceChange, 'Check'> = {}): string[] {
  return Check === undefined ? [] : [`    ${paint('dim', printable(`Check: ${Check}`))}`];
}

/** Shows what a new service runs, how it is reached, what it mounts, and which privileges it has. */
function summarizeService(change: ServiceChange): string[] {
  const details = change.Fields.flatMap(({ Field, After }) => {
    if (After === undefined) return [];
    if (Field === 'image') return shortenDigests(After);
    if (Field === 'userns_mode') return `${Field} ${After}`;
    if (/labels\.ruche\.http\.([^.]+\.)?(host|redirect-from)$/.test(Field)) return `host ${After}`;
    if (Field.startsWith('volumes.') && /^(volume|bind) /.test(After)) return After;
    if (Field.startsWith('volumes.') && After.startsWith('.')) return After.replace(/, files \w+/, '');
    if (Field === 'networks.host') return 'network_mode host';
    if (Field.endsWith('ruche.container.publish-addresses')) return `only on ${After}`;
    // The secrets below /.ruche are the private files of a directory that is already listed.
    if (/^(configs|secrets)\.\/(?!\.ruche\/)/.test(Field)) return `file ${Field.slice(Field.indexOf('/'))}`;
    const setting = /^(?:(?:deploy\.)?labels\.ruche\.(?:container\.)?)?(ports|cap_add|privileged|devices|pid)$/.exec(
      Field,
    )?.[1];
    return setting === undefined ? [] : `${setting} ${After}`;
  });
  return [formatHeading([change]), `    ${printable(details.join('; '))}`, ...formatCheck(change)];
}

function formatFields(fields: readonly FieldChange[]): string[] {
  const width = Math.max(...fields.map(({ Field }) => Field.length).filter((length) => length <= MAX_ALIGNED_NAME), 0);
  return fields.flatMap((field) => {
    const name = sanitizeLine(field.Field).padEnd(width);
    const [first, second] = formatValues(field);
    const manual = field.OverwritesManual ? paint('yellow', '  (overwrites a manual change)') : '';
    const line = `${sign(field.Action)} ${name}  ${first}`;
    return second === undefined ? line + manual : [line, `${' '.repeat(name.length + 1)}-> ${second}${manual}`];
  });
}

/** Returns the text of a field, and the new value separately if it needs its own line. */
function formatValues({ Field, Before, After, Redacted }: FieldChange): readonly [string, string?] {
  if (Redacted) return [paint('dim', '(hidden)')];
  const texts = [Before, After].filter((value) => value !== undefined).map(escapeValue);
  // A field that is added or removed has only one value.
  const [old = '', current] = Field === 'image' ? shortenImages(texts) : texts;
  if (current === undefined) return [shorten(old, 0)];
  const [tag, digest] = old.split('@');
  const hasTagMoved = Field === 'image' && digest !== undefined && current.startsWith(`${tag}@`);
  if (hasTagMoved) return [`${tag} has moved: ${digest} -> ${current.slice(`${tag}@`.length)}`];
  if (old.length + current.length <= MAX_PAIR_CHARACTERS) return [`${old} -> ${current}`];
  const isLong = Math.max(old.length, current.length) > MAX_VALUE_CHARACTERS;
  const start = isLong ? Math.max(0, commonPrefixLength(old, current) - CONTEXT_CHARACTERS) : 0;
  return [shorten(old, start), shorten(current, start)];
}

/**
 * Shortens the old and the new image. Each service has its own name for an image that they are all built from, so two
 * builds with one name are shown by their tags alone. The services then have the same line.
 */
function shortenImages(images: readonly string[]): string[] {
  const references = images.map((image) => image.replace(/@.*/, ''));
  const tags = references.map((reference) => reference.replace(/.*:/, ''));
  const names = new Set(references.map((reference) => reference.replace(/:[^:]*$/, '')));
  const isRebuild = references.every(hasBuildTag) && names.size === 1 && new Set(tags).size === 2;
  return isRebuild ? tags : images.map(shortenDigests);
}

function commonPrefixLength(a: string, b: string): number {
  let length = 0;
  while (length < a.length && a[length] === b[length]) length++;
  return length;
}

/** Quotes a value whose emptiness, outer spaces or line breaks would otherwise be invisible. */
function escapeValue(value: string): string {
  return sanitizeLine(/^$|^\s|\s$|\p{Cc}/u.test(value) ? JSON.stringify(value) : value);
}

function shorten(text: string, start: number): string {
  const end = start + MAX_VALUE_CHARACTERS;
  return `${start > 0 ? '...' : ''}${text.slice(start, end)}${end < text.length ? '...' : ''}`;
}

/** The new objects of one kind share a line. */
function formatObjects(objects: Plan['Objects']): string[] {
  const created = objects.filter(({ Action }) => Action === 'create');
  const creations = Array.from(
    Map.groupBy(created, ({ Kind }) => Kind),
    ([Kind, group]) => formatObject({ Kind, Action: 'create', Name: group.map(({ Name }) => Name).join(', ') }),
  );
  return [...creations, ...objects.filter(({ Action }) => Action !== 'create').map(formatObject)];
}

function formatObject(change: Plan['Objects'][number]): string {
  const { Kind, Name, Action } = change;
  return `${sign(Action)} ${Action} ${Kind} ${paint('bold', printable(Name))}${printable(describeObjectChange(change))}`;
}

function formatManualChanges({ ManualChanges }: Plan): string[] {
  const verbs = { create: 'created', update: 'changed', remove: 'removed' };
  return ManualChanges.flatMap(({ Name, Action, Fields }) => [
    `${printable(Name)} was ${verbs[Action]}`,
    ...formatFields(Fields).map((line) => `  ${line}`),
  ]);
}

function formatUnplaced({ Fit }: Plan): string[] {
  return mergeSubjects((Fit?.Unplaced ?? []).map(({ Service, Reason }) => `${Service}: ${Reason}`));
}

function formatSummary(
  { Changes, ManualChanges, Fit, WarningDetails = [] }: Plan,
  detailed: readonly ServiceChange[],
  omittedWarnings: number,
): string[] {
  const counts = (['create', 'update', 'replace', 'restart', 'run', 'remove', 'none'] as const).flatMap((action) => {
    const { length } = Changes.filter(({ Action }) => Action === action);
    return length === 0 ? [] : `${length} ${action === 'none' ? 'unchanged' : `to ${action}`}`;
  });
  const hasChanges = Changes.some(({ Action }) => Action !== 'none');
  // A restore or a conversion of data stops tasks without changing a service.
  const mayRestart = hasChanges || WarningDetails.some(({ Code }) => Code === 'outage' || Code === 'data-at-risk');
  const hasHidden = [...detailed, ...ManualChanges].some(({ Fields }) => Fields.some(({ Redacted }) => Redacted));
  const hasSummarized = Changes.some(isCreation) && !detailed.some(isCreation);
  const omitted = [
    hasSummarized && 'all fields and notes',
    omittedWarnings > 0 && plural(omittedWarnings, 'earlier warning'),
  ].filter((part) => part !== false);
  return [
    omitted.length > 0 && paint('dim', `To see ${omitted.join(', and ')}, add --verbose.`),
    hasHidden && paint('dim', 'Values that may contain a password are hidden. To see them, add --show-values.'),
    `Services: ${counts.join(', ')}.`,
    !mayRestart && 'The deployment restarts nothing. It records the revision once all services are ready.',
    Fit?.Reason !== undefined && paint('yellow', `It is unknown whether the tasks fit: ${printable(Fit.Reason)}.`),
  ].filter((line) => line !== false);
}
