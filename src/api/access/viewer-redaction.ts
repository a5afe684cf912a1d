/**
 * Hides from viewers every place where a Compose file usually has a password from a variable: commands, health checks, hooks, labels,
 * and the errors that quote them.
 *
 * The places are hidden whether or not they have a variable. `docker stack deploy` substitutes on the client, so no manager can tell,
 * and a task or a container can outlive the revision that recorded its variables.
 */
import { withoutCommandOutput } from '../../model/index.ts';

export const REDACTED = '<redacted>';

/** The lists with the words of a command, in a spec, a container, an image or an exec. */
const COMMAND_FIELDS = new Set(['Command', 'Args', 'Cmd', 'Entrypoint', 'arguments']);

/** These labels have settings that clients must read to show a service, such as its stack and its host names. */
const SETTING_LABEL = /^(ruche|com\.docker)\./;
/** These of Ruche's labels have a command, a header or a URL with a query. */
const FREE_TEXT_LABEL =
  /^ruche\.(backup\.(?!schedule$).+|hook\.[\w-]+|probe\.\w+|http\.(.+\.)?(headers|forward-auth))$/;

export function isLabelVisible(label: string): boolean {
  return SETTING_LABEL.test(label) && !FREE_TEXT_LABEL.test(label);
}

function hideLabels(labels: object, isVisible: (label: string) => boolean): object {
  return Object.fromEntries(
    Object.entries(labels).map(([label, value]) => [label, isVisible(label) ? value : REDACTED]),
  );
}

/** Copies a document of Docker's API without its commands, the values of its labels, and the text that its errors quote. */
export function withoutSubstitutions(value: unknown, field = ''): unknown {
  // The list of containers has each command as one text.
  if (typeof value === 'string') return field === 'Command' ? REDACTED : withoutCommandOutput(value);
  if (typeof value !== 'object' || value === null) return value;
  if (Array.isArray(value)) return hideInList(value, field);
  if (field === 'Labels') return hideLabels(value, isLabelVisible);
  const copy: Record<string, unknown> = { ...value };
  for (const key in copy) copy[key] = withoutSubstitutions(copy[key], key);
  // A container has its program in `Path`, and an exec in `entrypoint`. `Output` is that of a health check.
  if ('Path' in copy && 'Args' in copy) copy.Path = REDACTED;
  for (const key of ['entrypoint', 'Output']) if (key in copy) copy[key] = REDACTED;
  return copy;
}

function hideInList(items: readonly unknown[], field: string): unknown[] {
  if (COMMAND_FIELDS.has(field)) return items.length === 0 ? [] : [REDACTED];
  // The first word of a health check is its kind, such as `CMD-SHELL`.
  if (field === 'Test') return items.length < 2 ? [...items] : [items[0], REDACTED];
  // The last column of `docker top` is the command.
  if (field === 'Processes') return items.map((row) => (Array.isArray(row) ? row.with(-1, REDACTED) : row));
  return items.map((item) => withoutSubstitutions(item));
}

/** Copies a document for the read-only socket. A proxy reads its routes from labels, so only Ruche's own can be hidden. */
export function withoutFreeTextLabels(value: unknown, field = ''): unknown {
  if (typeof value !== 'object' || value === null) return value;
  if (Array.isArray(value)) return value.map((item) => withoutFreeTextLabels(item));
  if (field === 'Labels') return hideLabels(value, (label) => !FREE_TEXT_LABEL.test(label));
  return Object.fromEntries(Object.entries(value).map(([key, child]) => [key, withoutFreeTextLabels(child, key)]));
}

/**
 * Copies a document of Ruche's API without the output of commands and the text that its messages quote, except in the parts about stacks that the user operates.
 *
 * @param stack The stack that the document is about, if it is known. An object with the field `Stack` names its own.
 */
export function withoutQuotes(
  value: unknown,
  stack: string | undefined,
  operates: (stack?: string) => boolean,
): unknown {
  if (typeof value === 'string') return operates(stack) ? value : withoutCommandOutput(value);
  if (typeof value !== 'object' || value === null) return value;
  if (Array.isArray(value)) return value.map((item) => withoutQuotes(item, stack, operates));
  const owner = 'Stack' in value && typeof value.Stack === 'string' ? value.Stack : stack;
  const entries = Object.entries(value).map(([key, child]) => [key, withoutQuotes(child, owner, operates)]);
  // The check of a drill prints the stack's data.
  const hasOutput = 'Output' in value && !operates(owner);
  return { ...Object.fromEntries(entries), ...(hasOutput && { Output: [] }) };
}
