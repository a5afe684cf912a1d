import * as Type from 'typebox';
import { type Grant, grantSchema, type Privilege } from './grant.ts';
import { Permissions } from './permissions.ts';

export const tokenScopeSchema = Type.Object(
  {
    Stack: grantSchema.properties.Stack,
    ReadOnly: Type.Optional(Type.Boolean()),
    /** The privileges of a token for one stack. The default is those of the user's grants that `isConfined` accepts. */
    Allow: grantSchema.properties.Allow,
  },
  {
    title: 'TokenScope',
    // A misspelled field must not result in a wider token.
    additionalProperties: false,
    description: 'an object with only Stack, ReadOnly and Allow',
  },
);

/** The limits of a token that is narrower than its user. It has a stack, is read-only, or both. */
export type TokenScope = Type.Static<typeof tokenScopeSchema>;

/**
 * Reports whether a token for one stack may have a privilege. The others can lead to root on a node or to the data of
 * another stack, and from there to wider credentials. A new privilege is therefore excluded until it is listed here.
 */
export function isConfined(privilege: string): boolean {
  const [name = '', value] = privilege.split(':');
  if (name === 'network') return value !== undefined && value !== 'host' && value !== 'bridge';
  return ['host', 'host-address', 'port'].includes(name);
}

/**
 * Returns the grants that remain within a scope. They never include the admin role, and they never permit anything that
 * `grants` do not, so a token follows later changes to its user.
 */
export function narrowGrants(grants: readonly Grant[], scope: TokenScope): readonly Grant[] {
  const { Stack } = scope;
  if (Stack === undefined) return grants.map(({ Allow: _privileges, ...grant }) => ({ ...grant, Role: 'viewer' }));
  const forPreviews = grants
    .filter((grant) => grant.PreviewsOnly && grant.Stack === Stack)
    .map(({ PreviewsOnly: _limit, ...grant }) => grant);
  return [
    ...narrowToStack(grants, Stack, scope),
    ...narrowToStack(forPreviews, Stack, scope).map((grant) => ({ ...grant, PreviewsOnly: true }) as const),
  ];
}

function narrowToStack(grants: readonly Grant[], Stack: string, { ReadOnly, Allow }: TokenScope): Grant[] {
  const user = new Permissions(grants);
  if (!user.views(Stack)) return [];
  if (ReadOnly || !user.operates(Stack)) return [{ Role: 'viewer', Stack }];
  const wanted = new Set(Allow ?? grants.flatMap((grant) => grant.Allow ?? []));
  // The schema of a grant has checked the names.
  const kept = [...wanted].filter((name) => isConfined(name) && user.allowsIn(Stack, name as Privilege));
  return [{ Role: 'operator', Stack, ...(kept.length > 0 && { Allow: kept }) }];
}
