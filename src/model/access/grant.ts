import * as Type from 'typebox';
import type { Feature, FeatureLevel } from '../cluster/feature-level.ts';

export const roles = ['viewer', 'operator', 'admin'] as const;
export type Role = (typeof roles)[number];

/** The privileges that can be narrowed to one value, as in `port:443`. Without a value, they cover all values. */
const valuedPrivileges = [
  'bind',
  'capability',
  'config',
  'host',
  'host-address',
  'host-device',
  'host-namespace',
  'label',
  'log-driver',
  'network',
  'port',
  'secret',
  'volume',
] as const;
const plainPrivileges = [
  'devices',
  'network-options',
  'privileged',
  'security-options',
  'volume-options',
  'containers',
  'images',
  'nodes',
] as const;

export type ValuedPrivilegeName = (typeof valuedPrivileges)[number];

/** The privileges that the previous release lacks. Its managers could not change any grant of a user or group that has one. */
const privilegeLevels: Partial<Record<ValuedPrivilegeName | (typeof plainPrivileges)[number], FeatureLevel>> = {};

/** Something that an operator may do only with an explicit grant. docs/reference/access.md describes each one. */
export type Privilege = `${ValuedPrivilegeName}:${string}` | (typeof plainPrivileges)[number];

/** The label with which `docker stack deploy` marks the objects of a stack. */
export const STACK_LABEL = 'com.docker.stack.namespace';
export const STACK_NAME = /^[a-zA-Z0-9][\w.-]{0,62}$/;

const PRIVILEGE = `^((${valuedPrivileges.join('|')})(:.{1,255})?|${plainPrivileges.join('|')})$`;

export const isPrivilege = (text: string): boolean => new RegExp(PRIVILEGE).test(text);

const grantFields = {
  Role: Type.Unsafe<Role>({ type: 'string', enum: roles, description: 'viewer, operator or admin' }),
  /** Without a stack, the grant covers all stacks and the objects that belong to none. */
  Stack: Type.Optional(Type.String({ pattern: STACK_NAME.source, description: 'a stack name' })),
  /** A grant for a stack also covers its previews. With this field, it covers only those. */
  PreviewsOnly: Type.Optional(Type.Literal(true, { description: 'true' })),
  Allow: Type.Optional(
    Type.Array(
      Type.String({
        pattern: PRIVILEGE,
        description: `one of ${[...valuedPrivileges.map((name) => `${name}[:VALUE]`), ...plainPrivileges].join(', ')}`,
      }),
      { maxItems: 100 },
    ),
  ),
};

export const grantSchema = Type.Object(grantFields, {
  title: 'Grant',
  // A misspelled `Stack` must not result in a grant for all stacks.
  additionalProperties: false,
  description: 'an object with only Role, Stack, PreviewsOnly and Allow',
});
export type Grant = Type.Static<typeof grantSchema>;

/** Returns the privileges in grants that need a feature level. */
export function grantFeatures(grants: readonly Grant[]): Feature[] {
  const used = new Set(grants.flatMap(({ Allow = [] }) => Allow.map((privilege) => privilege.split(':')[0])));
  return Object.entries(privilegeLevels)
    .filter(([name]) => used.has(name))
    .map(([name, level]) => ({ name: `the privilege ${name}`, level }));
}

/** The user who supplied an image or a file, with their grants at that time. It must not run with privileges beyond those. */
export interface Author {
  readonly Name: string;
  readonly Grants: readonly Grant[];
}
