/** The variables of `ruche env`. A client substitutes them, so they take effect with its next deployment. */

import { compareText, formatBytes, formatList, type Instant } from '../../../base/index.ts';
import {
  type Author,
  advise,
  COMMAND,
  equalCanonical,
  isReservedForPreviews,
  MAX_VARIABLES_BYTES,
  quoteCommand,
  type RevisionContent,
  STACK_NAME,
  type StackVariable,
  type StackVariables,
  stackVariablesId,
  TEMPLATE_TEXT,
  type VariableTemplate,
  withoutFallbacks,
} from '../../../model/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import { initialMeta, timeOfDay } from '../../runtime/write-context.ts';
import { unchanged } from '../../runtime/writes.ts';
import { itemsOf, trashedStacks } from '../../volumes/records/index.ts';
import { currentVariables, DOTENV, deployedDotenv } from './plan/checkout/kept-variables.ts';
import { variableStatuses } from './plan/checkout/variable-statuses.ts';
import { invalidStack } from './revisions/errors.ts';
import { baseRevision, servicesOfStack } from './revisions/lookup.ts';
import { stackVolumeLocations } from './revisions/stack-volumes.ts';

/** The names that a `.env` file can have. */
const VARIABLE_NAME = /^[\p{L}\p{N}_.[\]-]{1,255}$/u;
/** The most variables of one stack. The same limit applies to the removed ones that are remembered. */
const MAX_VARIABLES = 500;
/** The shortest value that is searched for in other text. A shorter one would appear there by chance. */
const MIN_RECOGNIZED_CHARACTERS = 6;

interface NewValue {
  /** A `null` removes the variable. */
  readonly Value: string | null;
  readonly Template?: VariableTemplate;
}

export interface VariableChange {
  readonly values: ReadonlyMap<string, NewValue>;
  /** Leaves the variables alone that already have a value, either in the store or in the running release. */
  readonly keepsExisting: boolean;
  /** The user who makes the change. It is undefined for an administrator. */
  readonly author: Author | undefined;
}

interface VariableUpdate {
  readonly changed: string[];
  readonly warnings: string[];
  readonly transaction: Transaction;
}

/** @throws {RucheError} `stack-invalid` for an invalid name or value, for the removal of an unknown variable, or beyond a limit. */
export function decideVariableChange(view: View, stack: string, change: VariableChange, now: Instant): VariableUpdate {
  if (!STACK_NAME.test(stack)) throw invalidStack('a stack name has up to 63 letters, digits, "_", "." and "-"');
  if (isReservedForPreviews(stack)) throw invalidStack('a preview gets the variables of its stack; change them there');
  const ID = stackVariablesId(stack);
  const stored = view.get('stackVariables', ID);
  const base = baseRevision(view, stack)?.content;
  const UpdatedAt = timeOfDay(view, now);
  const Generation = (stored?.Spec.Generation ?? 0) + 1;
  const Authors = change.author === undefined ? [] : [change.author];

  const variables = new Map(stored?.Internal.Variables.map((variable) => [variable.Name, variable]));
  // A later `.env` can supply a variable whose removal has been deployed.
  const before = new Map<string, string | undefined>(deployedDotenv(base));
  for (const { Name, Value } of currentVariables(stored, base)) before.set(Name, Value);
  const running = runningVariables(view, stack, base);
  // An administrator can repeat another user's removal, and thereby confirms it.
  const isRemovable = (name: string) =>
    before.get(name) !== undefined || (change.author === undefined && Boolean(variables.get(name)?.Authors.length));
  const changed: string[] = [];
  const onlyRunning: string[] = [];
  for (const [Name, content] of change.values) {
    checkVariable(Name, content, isRemovable(Name));
    if (change.keepsExisting && before.get(Name)) continue;
    if (change.keepsExisting && running.names.has(Name)) {
      onlyRunning.push(Name);
      continue;
    }
    const { Value, Template } = content;
    const old = variables.get(Name);
    const isSame = old?.Value === Value && equalCanonical([old.Template ?? {}, old.Authors], [Template ?? {}, Authors]);
    if (isSame && !gainsFromRepetition(old, base)) continue;
    variables.set(Name, {
      Name,
      ...(Value !== null && { Value }),
      ...(Template && { Template }),
      Generation,
      UpdatedAt,
      Authors,
    });
    changed.push(Name);
  }
  const warnings = onlyRunning.map(
    (name) =>
      `${name} was not stored, because ${running.release} has a value for it, such as a default or one from a shell; to store or replace that value, run ${quoteCommand({ Kind: 'set-variable', Name: name })}`,
  );
  if (change.keepsExisting && changed.length > 0 && !running.isComplete)
    warnings.push(
      `${running.release} has no complete record of its variables, so it may have a value for ${formatList(changed)}; before you deploy, check with ${quoteCommand({ Kind: 'plan-deployment' })} that no password changes`,
    );
  if (changed.length === 0) return { changed, warnings, transaction: { preconditions: [], changes: [] } };

  const reverted = revertedVariables(variables, stored, base);
  const revertedByName = new Map(reverted.map((removal) => [removal.Name, removal]));
  const Variables = withinLimits([...new Map([...variables, ...revertedByName]).values()]);
  const object: StackVariables = {
    ...(stored ?? initialMeta(view, now)),
    ID,
    UpdatedAt,
    Spec: { Stack: stack, Generation },
    Internal: { Revision: 0, Variables },
  };
  const replaced = changed.filter((name) => !revertedByName.has(name));
  const staleCopies = replaced.flatMap((name) => staleCopyWarning(name, before.get(name), variables, base) ?? []);
  return {
    changed,
    warnings: [...warnings, ...reverted.map(revertWarning), ...staleCopies],
    transaction: {
      preconditions: [
        stored ? unchanged('stackVariables', stored) : { kind: 'absent', table: 'stackVariables', id: ID },
      ],
      changes: [{ kind: 'put', table: 'stackVariables', object, newVersion: true }],
    },
  };
}

/**
 * Returns the new removals of stored values for which the running revision has a line in its `.env`. A deployment drops the
 * lines that it overrides, so such a value has never been deployed, or has been rolled back. Each removal gets the
 * generation of the running revision, so that it counts as deployed and leaves the line in place.
 */
function revertedVariables(
  updated: ReadonlyMap<string, StackVariable>,
  stored: StackVariables | undefined,
  base: RevisionContent | undefined,
): StackVariable[] {
  const dotenv = deployedDotenv(base);
  return (stored?.Internal.Variables ?? [])
    .filter(({ Name, Value }) => Value !== undefined && dotenv.has(Name))
    .flatMap(({ Name }) => updated.get(Name) ?? [])
    .filter(({ Value }) => Value === undefined)
    .map((removal) => ({ ...removal, Generation: base?.Inputs?.VariablesGeneration ?? 0 }));
}

function revertWarning({ Name }: StackVariable): string {
  return `${Name} now comes from the deployed ${DOTENV}; to remove that too, run ${quoteCommand({ Kind: 'remove-variable', Name })} again`;
}

/**
 * Returns the names for which the running release has a value. A release from version 0.5 or from `docker stack deploy` has not recorded
 * them all, so a default or a value from a shell is then found only if a service has it under the same name.
 *
 * If the stack has been removed and its volumes remain, they still need the passwords of its last release, which is in the trash.
 */
function runningVariables(view: View, stack: string, base: RevisionContent | undefined) {
  const live = [...servicesOfStack(view, stack).values()];
  const hasOnlyVolumes = live.length === 0 && stackVolumeLocations(view, stack).length > 0;
  const content = hasOnlyVolumes && !base?.Services.length ? removedRevision(view, stack) : base;
  const services = hasOnlyVolumes ? (content?.Services ?? []) : live;
  const assignments = services.flatMap(({ Spec }) => Spec.TaskTemplate?.ContainerSpec?.Env ?? []);
  const ofServices = assignments.flatMap((assignment) => /^([^=]+)=./s.exec(assignment)?.[1] ?? []);
  const recorded = content?.Inputs?.VariablesWithValues;
  return {
    release: hasOnlyVolumes ? "the release that last used the stack's volumes" : 'the running release',
    names: new Set([...ofServices, ...(recorded ?? content?.Checkout?.SuppliedVariables ?? [])]),
    isComplete: recorded !== undefined || (live.length === 0 && !hasOnlyVolumes),
  };
}

/** A stack that version 0.6 has removed has its last revision only in the trash, until it expires there. */
function removedRevision(view: View, stack: string): RevisionContent | undefined {
  return trashedStacks(view, stack)
    .flatMap((removal) => itemsOf(removal, 'revision'))
    .at(-1)?.Content;
}

function checkVariable(name: string, { Value, Template }: NewValue, isRemovable: boolean): void {
  // An invalid name may be a misplaced password, so the message does not repeat it.
  if (!VARIABLE_NAME.test(name))
    throw invalidStack('the name of a variable has up to 255 letters, digits, "_", "." and "-"');
  if ([Value, ...Object.values(Template ?? {})].some((text) => text?.includes('\0')))
    throw invalidStack(`the value of ${name} has a null byte; use a secret for binary data`);
  if (Template !== undefined && (Value === null || Template[TEMPLATE_TEXT] === undefined))
    throw invalidStack(`the template of ${name} needs a text and a value`);
  if (Value === null && !isRemovable) throw invalidStack(`the stack has no variable ${name}; see "${COMMAND.envLs}"`);
}

/**
 * Sorts the variables, and forgets the oldest removals by administrators. The others stay, because clients must know their authors,
 * and a user could otherwise hide one removal behind many more.
 */
function withinLimits(variables: readonly StackVariable[]): StackVariable[] {
  const present = variables.filter(({ Value }) => Value !== undefined);
  const bytes = new TextEncoder().encode(JSON.stringify(present)).length;
  if (present.length > MAX_VARIABLES || bytes > MAX_VARIABLES_BYTES)
    throw invalidStack(
      `a stack may have ${MAX_VARIABLES} variables with ${formatBytes(MAX_VARIABLES_BYTES)} in total; move large values into secrets`,
    );
  const removals = variables.filter(({ Value }) => Value === undefined).sort((a, b) => b.Generation - a.Generation);
  const ofUsers = removals.filter(({ Authors }) => Authors.length > 0);
  const oldest = ofUsers.at(-1);
  if (oldest !== undefined && ofUsers.length > MAX_VARIABLES)
    throw invalidStack(
      advise`operators may remove ${MAX_VARIABLES} variables of a stack; ask an administrator to remove this one, or to repeat earlier removals such as "${{ Kind: 'remove-variable', Name: oldest.Name }}"`,
    );
  const ofAdministrators = removals.filter(({ Authors }) => Authors.length === 0);
  const remembered = [...ofUsers, ...ofAdministrators.slice(0, MAX_VARIABLES)];
  return [...present, ...remembered].sort((a, b) => compareText(a.Name, b.Name));
}

/**
 * Warns if another variable contains the old value of a changed one. For example, a URL that has a copy of a password,
 * instead of a reference, does not change with that password.
 */
function staleCopyWarning(
  name: string,
  oldValue: string | undefined,
  variables: ReadonlyMap<string, StackVariable>,
  base: RevisionContent | undefined,
): string | undefined {
  if (oldValue === undefined || oldValue === variables.get(name)?.Value) return undefined;
  const hasCopy = (value: string | undefined, template: VariableTemplate | undefined) => {
    const texts = template ? Object.values(withoutFallbacks(template, (other) => other === name)) : [value];
    return texts.some((text) => containsValue(text, oldValue));
  };
  const copies = [...variables.values()]
    .filter(({ Name, Value, Template }) => Name !== name && hasCopy(Value, Template))
    .map(({ Name }) => Name);
  for (const [path, values] of Object.entries(base?.Checkout?.VariableFiles ?? {})) {
    const templates = new Map(Object.entries(base?.Checkout?.VariableTemplates?.[path] ?? {}));
    for (const [other, value] of Object.entries(values)) {
      const isOverridden = path === DOTENV && variables.has(other);
      if (!isOverridden && hasCopy(value, templates.get(other))) copies.push(`${other} in ${path}`);
    }
  }
  return copies.length === 0 ? undefined : `the previous value of ${name} is still a part of ${formatList(copies)}`;
}

/** Reports whether the value of a variable has probably been substituted into a text. */
function containsValue(text: string | undefined, value: string): boolean {
  return value.length >= MIN_RECOGNIZED_CHARACTERS && text !== undefined && text.includes(value);
}

/** Setting a copy to its own value confirms it. If a shell has overridden a value, setting it again ends that. */
function gainsFromRepetition(variable: StackVariable, base: RevisionContent | undefined): boolean {
  return isCopy(variable) || Object.hasOwn(base?.Checkout?.Project?.Values ?? {}, variable.Name);
}

/** Reports whether version 0.5 has copied a variable from the deployed `.env`, without anyone having named it. */
function isCopy({ Generation }: StackVariable): boolean {
  return Generation === 0;
}

/** Returns the stored variables of a stack, and the removals that are newer than its running revision. */
export function variablesAndRemovals(view: View, stack: string): StackVariable[] {
  return currentVariables(view.get('stackVariables', stackVariablesId(stack)), baseRevision(view, stack)?.content);
}

/** The places in the cluster that can have a value for a variable. A `copy` is a stored variable that version 0.5 took from `.env`. */
type ClusterSource = 'stored' | 'copy' | 'kept';

/** Returns the sources in the cluster of each variable of a stack, by name. The first source overrides the others. */
export function variableSources(view: View, stack: string): Map<string, ClusterSource[]> {
  const sources = new Map<string, ClusterSource[]>();
  // A preview has no variables of its own.
  if (isReservedForPreviews(stack)) return sources;
  for (const name of deployedDotenv(baseRevision(view, stack)?.content).keys()) sources.set(name, ['kept']);
  for (const variable of variableStatuses(view, stack)) {
    const overridden = sources.get(variable.Name) ?? [];
    const source = isCopy(variable) ? 'copy' : 'stored';
    sources.set(variable.Name, variable.State === 'removed' ? [] : [source, ...overridden]);
  }
  return sources;
}
