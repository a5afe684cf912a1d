import { sanitizeLine } from '../../base/index.ts';
import {
  changedServices,
  describeEffects,
  describeObjectChange,
  type FieldChange,
  type Plan,
  shortenDigests,
} from '../../contract/index.ts';
import { paint, printable, type Style } from '../output.ts';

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

/** What the client knows beyond the cluster's plan. Both are lines about the Compose files. */
export interface LocalNotes {
  readonly notes?: readonly string[];
  readonly warnings?: readonly string[];
}

interface PlanOptions extends LocalNotes {
  /** Names the cluster that the plan is for. */
  readonly cluster: string;
  /** Lists the fields of new services, which are otherwise summarized. */
  readonly isVerbose?: boolean;
}

/** Returns the lines of a plan. What needs attention comes last, next to the prompt. */
export function formatPlan(plan: Plan, { cluster, isVerbose, notes = [], warnings = [] }: PlanOptions): string[] {
  const changes = changedServices(plan);
  const summarized = isVerbose ? [] : changes.filter(isCreation);
  const detailed = changes.filter((change) => !summarized.includes(change));
  const isUnchanged = plan.Unchanged && plan.Objects.length === 0;
  const blocks = [
    [`Cluster: ${printable(cluster)}`, ...(isUnchanged ? [] : formatTitle(plan))],
    summarized.flatMap(summarizeService),
    ...detailed.map(formatService),
    plan.Objects.map(formatObject),
    section('bold', 'Placement:', (plan.Placement ?? []).map(printable)),
    section('bold', 'Data:', (plan.Data ?? []).map(printable)),
    section('bold', 'Notes:', notes.map(printable)),
    section('yellow', 'Changed by other commands since the last deployment:', formatManualChanges(plan)),
    section('yellow', 'Warnings:', [...warnings, ...plan.Warnings].map(printable)),
    section('red', 'Data that is left behind or at risk:', plan.DataWarnings.map(printable)),
    section('red', 'Tasks that do not fit:', formatUnplaced(plan)),
    isUnchanged
      ? [`The stack ${plan.Stack} is unchanged. Revision ${plan.Revision} is running.`]
      : formatSummary(plan, detailed),
  ];
  return blocks.filter((lines) => lines.length > 0).flatMap((lines, at) => (at === 0 ? lines : ['', ...lines]));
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

function formatHeading(change: ServiceChange): string {
  const { Name, Action } = change;
  return `${sign(Action)} ${Action} ${paint('bold', printable(Name))}: ${printable(describeEffects(change))}`;
}

function formatService(change: ServiceChange): string[] {
  return [formatHeading(change), ...formatFields(change.Fields).map((line) => `    ${line}`)];
}

/** Shows what a new service runs, how it is reached, what it mounts, and which privileges it has. */
function summarizeService(change: ServiceChange): string[] {
  const details = change.Fields.flatMap(({ Field, After }) => {
    if (After === undefined) return [];
    if (Field === 'image') return shortenDigests(After);
    if (/labels\.ruche\.http\.([^.]+\.)?(host|redirect-from)$/.test(Field)) return `host ${After}`;
    if (Field.startsWith('volumes.') && /^(volume|bind) /.test(After)) return After;
    if (Field.startsWith('volumes.') && After.startsWith('.')) return After.replace(/, files \w+/, '');
    const setting = /^(?:(?:deploy\.)?labels\.ruche\.(?:container\.)?)?(ports|cap_add|privileged|devices|pid)$/.exec(
      Field,
    )?.[1];
    return setting === undefined ? [] : `${setting} ${After}`;
  });
  return [formatHeading(change), `    ${printable(details.join('; '))}`];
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
  const [old = '', current] = Field === 'image' ? texts.map(shortenDigests) : texts;
  if (current === undefined) return [shorten(old, 0)];
  const [tag, digest] = old.split('@');
  const hasTagMoved = Field === 'image' && digest !== undefined && current.startsWith(`${tag}@`);
  if (hasTagMoved) return [`${tag} has moved: ${digest} -> ${current.slice(`${tag}@`.length)}`];
  if (old.length + current.length <= MAX_PAIR_CHARACTERS) return [`${old} -> ${current}`];
  const isLong = Math.max(old.length, current.length) > MAX_VALUE_CHARACTERS;
  const start = isLong ? Math.max(0, commonPrefixLength(old, current) - CONTEXT_CHARACTERS) : 0;
  return [shorten(old, start), shorten(current, start)];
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
  return (Fit?.Unplaced ?? []).map(({ Service, Reason }) => printable(`${Service}: ${Reason}`));
}

function formatSummary({ Changes, ManualChanges, Fit }: Plan, detailed: readonly ServiceChange[]): string[] {
  const counts = (['create', 'update', 'replace', 'restart', 'run', 'remove', 'none'] as const).flatMap((action) => {
    const { length } = Changes.filter(({ Action }) => Action === action);
    return length === 0 ? [] : `${length} ${action === 'none' ? 'unchanged' : `to ${action}`}`;
  });
  const hasChanges = Changes.some(({ Action }) => Action !== 'none');
  const hasHidden = [...detailed, ...ManualChanges].some(({ Fields }) => Fields.some(({ Redacted }) => Redacted));
  const hasSummarized = Changes.some(isCreation) && !detailed.some(isCreation);
  const fits = hasChanges && Fit?.State === 'fits' ? ' All tasks fit.' : '';
  return [
    hasSummarized && paint('dim', 'To see every field of the new services, add --verbose.'),
    hasHidden && paint('dim', 'Values that may contain a password are hidden. To see them, add --show-values.'),
    `Services: ${counts.join(', ')}.${fits}`,
    !hasChanges && 'The deployment restarts nothing. It records the revision once all services are ready.',
    Fit?.Reason !== undefined && paint('yellow', `It is unknown whether the tasks fit: ${printable(Fit.Reason)}.`),
  ].filter((line) => line !== false);
}
