/** What `ruche env` and the dashboard share. This file runs in a browser. */
import { formatList } from '../../base/index.ts';
import { TEMPLATE_TEXT } from '../../model/wording/index.ts';
import type { RequestOf } from '../operations.ts';
import type { DeployedCheckout } from '../stacks.ts';

/** A generated password is in hexadecimal, which needs no escaping in a URL or a shell. */
export const GENERATED_PASSWORD_BYTES = 32;

export const VARIABLE_STATES = {
  changed: 'not deployed',
  removed: 'removal not deployed',
  deployed: 'deployed',
  unused: 'unused',
} as const;

/** Returns the stored values by name. One with references appears as it was written, because only a deployment resolves it. */
export function writtenValues({ Values, Templates = {} }: DeployedCheckout['Variables']): Map<string, string> {
  return new Map(Object.entries(Values).map(([name, value]) => [name, Templates[name]?.[TEMPLATE_TEXT] ?? value]));
}

/** Returns the lines that report the result of a request, without any values. */
export function describeVariableUpdate(
  stack: string,
  { Variables }: RequestOf<'POST /stacks/{name}/variables'>,
  { Changed, Imported }: { readonly Changed: readonly string[]; readonly Imported: readonly string[] },
): string[] {
  const unchanged = Variables.map(({ Name }) => Name).filter((name) => !Changed.includes(name));
  const verb = Variables.some(({ Value }) => Value === null) ? 'Removed' : 'Set';
  const lines: string[] = [];
  if (Imported.length > 0) lines.push(`Imported from the deployed .env: ${formatList(Imported)}`);
  if (unchanged.length > 0) lines.push(`Already set, and not changed: ${formatList(unchanged)}`);
  if (Changed.length > 0)
    lines.push(
      `${verb} ${formatList(Changed)} in stack ${stack}. The change takes effect with the next "ruche deploy".`,
    );
  return lines;
}
