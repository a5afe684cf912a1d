/** What `ruche env` and the dashboard share. This file runs in a browser. */
import { formatList } from '../../base/index.ts';
import { COMMAND } from '../../model/index.ts';
import { TEMPLATE_TEXT } from '../../model/wording/index.ts';
import type { RequestOf } from '../operations.ts';
import type { DeployedCheckout, ListedVariable } from '../stacks.ts';

type Templates = DeployedCheckout['Variables']['Templates'];

/** A generated password is in hexadecimal, which needs no escaping in a URL or a shell. */
export const GENERATED_PASSWORD_BYTES = 32;

const VARIABLE_STATES = {
  changed: 'not deployed',
  removed: 'removal not deployed',
  deployed: 'deployed',
  unused: 'unused',
} as const;

/** Reports whether the change or the removal of a variable awaits a deployment. */
export function isPending({ State }: Pick<ListedVariable, 'State'>): boolean {
  return State === 'changed' || State === 'removed';
}

/** Returns whether the services have the value of a variable, or `undefined` if it has no state. */
export function describeVariableState(variable: Pick<ListedVariable, 'State' | 'OverriddenIn'>) {
  const { State, OverriddenIn } = variable;
  if (OverriddenIn !== undefined && !isPending(variable)) return `changed manually in ${formatList(OverriddenIn)}`;
  return State && VARIABLE_STATES[State];
}

export const VARIABLE_SOURCES = {
  stored: COMMAND.env,
  copy: `${COMMAND.env} (0.5 copy)`,
  kept: 'deployed .env',
} as const;

/** Returns a warning about the variables that version 0.5 has copied from `.env`, if there are any. */
export function describeCopies(variables: readonly ListedVariable[]): string | undefined {
  const names = variables.filter(({ Sources }) => Sources.includes('copy')).map(({ Name }) => Name);
  if (names.length === 0) return undefined;
  return `Version 0.5 has copied ${formatList(names)} from .env, and a copy overrides that file. To use the file again, remove the copy with "${COMMAND.envRm}", and deploy from a checkout that has the file.`;
}

/**
 * Returns the values of the stored variables and of the deployed `.env`, by name. A value with references appears as it was written,
 * because only a deployment resolves it.
 */
export function writtenValues({ Variables, Record: record }: DeployedCheckout): Map<string, string> {
  const written = (values: Readonly<Record<string, string>> = {}, templates: Templates = {}) =>
    Object.entries(values).map(([name, value]) => [name, templates[name]?.[TEMPLATE_TEXT] ?? value] as const);
  const kept = written(record?.VariableFiles?.['.env'], record?.VariableTemplates?.['.env']);
  return new Map([...kept, ...written(Variables.Values, Variables.Templates)]);
}

/** Returns the lines that report the result of a request, without any values. */
export function describeVariableUpdate(
  stack: string,
  { Variables }: RequestOf<'POST /stacks/{name}/variables'>,
  { Changed }: { readonly Changed: readonly string[] },
): string[] {
  const unchanged = Variables.map(({ Name }) => Name).filter((name) => !Changed.includes(name));
  const verb = Variables.some(({ Value }) => Value === null) ? 'Removed' : 'Set';
  const lines: string[] = [];
  if (unchanged.length > 0) lines.push(`Already set, and not changed: ${formatList(unchanged)}`);
  if (Changed.length > 0) lines.push(`${verb} ${formatList(Changed)} in stack ${stack}.`);
  return lines;
}
