import { type Command, Option } from 'commander';
import { formatGrants, type Grant, type Role, roles } from '../../model/index.ts';
import { type ConnectionOptions, withConnection } from '../shared/connection.ts';
import { collect } from '../shared/options.ts';
import { accessCliError } from './errors.ts';

export interface CommonFlags extends ConnectionOptions {
  readonly json?: true;
}

export interface GrantFlags extends CommonFlags {
  readonly role: Role;
  readonly stack?: readonly string[];
  readonly previewsOnly?: true;
  readonly allow?: readonly string[];
}

/** Adds a subcommand that calls the API and can print JSON. */
export function apiCommand(parent: Command, usage: string, description: string): Command {
  return withConnection(parent.command(usage).description(description).option('--json', 'Print the result as JSON'));
}

export function withGrantOptions(command: Command): Command {
  return command
    .addOption(new Option('--role <role>', 'Role to grant').choices(roles).makeOptionMandatory())
    .option('--stack <name>', 'Limit the role to a stack (repeatable)', collect)
    .option('--previews-only', 'Limit the role to the previews of that stack')
    .option(
      '--allow <privilege>',
      'Privilege for an operator, such as network:proxy or port:443 (repeatable)',
      collect,
    );
}

export function withRevokeOptions(command: Command): Command {
  return command.option('--stack <name>', 'Remove only the grant for this stack (repeatable)', collect);
}

/**
 * Adds the grants of the options. Each replaces the grants for the same stack, except that a viewer of a stack can also operate its
 * previews.
 *
 * @throws {RucheError} `grant-limited-to-previews` if a grant would lose that limit, because the option is easy to forget.
 */
export function addGrants(grants: readonly Grant[], { role: Role, stack, previewsOnly, allow }: GrantFlags): Grant[] {
  const grant = { Role, ...(previewsOnly && { PreviewsOnly: previewsOnly }), ...(allow && { Allow: [...allow] }) };
  const added: Grant[] = stack?.map((Stack) => ({ ...grant, Stack })) ?? [grant];
  const isReplaced = (held: Grant) =>
    added.some((other) => held.Stack === other.Stack && !complements(held, other) && !complements(other, held));
  const widened = grants.find((held) => held.PreviewsOnly && !previewsOnly && isReplaced(held));
  if (widened !== undefined) throw accessCliError('grant-limited-to-previews', { stack: widened.Stack ?? '' });
  return [...grants.filter((held) => !isReplaced(held)), ...added];
}

const complements = (forStack: Grant, forPreviews: Grant) =>
  forStack.Role === 'viewer' && !forStack.PreviewsOnly && forPreviews.Role === 'operator' && forPreviews.PreviewsOnly;

const haveSameScope = (a: Grant, b: Grant) => a.Stack === b.Stack && a.PreviewsOnly === b.PreviewsOnly;

/** Removes the grants for some stacks, or all grants. Throws if there is nothing to remove, which suggests a typo. */
export function removeGrants(grants: readonly Grant[], { stack }: Pick<GrantFlags, 'stack'>): Grant[] {
  if (grants.length === 0 || stack?.some((name) => !grants.some(({ Stack }) => Stack === name)))
    throw accessCliError('grant-not-held', { grants: formatGrants(grants) });
  return stack === undefined ? [] : grants.filter(({ Stack = '' }) => !stack.includes(Stack));
}

/** Returns a warning for each grant that was replaced by one without some of its privileges. */
export function describeLostPrivileges(before: readonly Grant[], after: readonly Grant[]): string[] {
  return before.flatMap((held) => {
    const { Stack, PreviewsOnly, Allow = [] } = held;
    const successor = after.find((grant) => haveSameScope(grant, held)) ?? after.find((grant) => grant.Stack === Stack);
    if (successor === undefined || successor.Role === 'admin') return [];
    const lost = Allow.filter((privilege) => !successor.Allow?.includes(privilege));
    if (lost.length === 0) return [];
    const scope = Stack === undefined ? 'all stacks' : `${PreviewsOnly ? 'the previews of ' : ''}stack ${Stack}`;
    return `The grant for ${scope} no longer has these privileges: ${lost.join(', ')}. To keep them, repeat each with --allow.`;
  });
}
