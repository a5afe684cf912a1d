import type { Author } from '../access/grant.ts';
import type { Kind } from '../kind.ts';
import type { InternalMeta, Meta } from '../meta.ts';
import type { Timestamp } from '../timestamp.ts';

/** The limit for all variables of a stack with their metadata. Each change writes them as one entry of the Raft log. */
export const MAX_VARIABLES_BYTES = 512 * 1024;

/**
 * A value with references, which a client resolves at each deployment. The texts have the syntax of Compose.
 *
 * The key `TEMPLATE_TEXT` has the text as it was written. The other keys have fallbacks: `/A` is what `$A` meant to the client that sent
 * the file, and it applies unless a variable `A` is stored. `/A/B` is the fallback of `$B` within that text.
 */
export type VariableTemplate = Readonly<Record<string, string>>;

export { TEMPLATE_TEXT } from '../wording/index.ts';

/** Returns the key of the fallback for a reference in the text with the key `parent`. */
export const fallbackKey = (parent: string, name: string): string => `${parent}/${name}`;

/** Removes the fallbacks of some variables from a template, together with those that they refer to. */
export function withoutFallbacks(template: VariableTemplate, isRemoved: (name: string) => boolean): VariableTemplate {
  return Object.fromEntries(Object.entries(template).filter(([key]) => !key.split('/').slice(1).some(isRemoved)));
}

export interface StackVariable {
  readonly Name: string;
  /** It is absent once the variable has been removed, because a removal must be deployed too. */
  readonly Value?: string;
  /** Only an imported value with references has it. `Value` is then its result at that time. */
  readonly Template?: VariableTemplate;
  /** The generation that last changed it, or 0 if version 0.5 copied it from the deployed `.env`. */
  readonly Generation: number;
  readonly UpdatedAt: Timestamp;
  /** It is empty if an administrator has chosen the value. */
  readonly Authors: readonly Author[];
}

/** The variables of `ruche env`. They are stored apart from their stack, because they exist before it and outlast it. */
export interface StackVariables extends Meta {
  /** The result of `stackVariablesId`. */
  readonly ID: string;
  /** Each change increases the generation by one. */
  readonly Spec: { readonly Stack: string; readonly Generation: number };
  readonly Internal: InternalMeta & { readonly Variables: readonly StackVariable[] };
}

export const stackVariablesId = (stack: string): string => `variables:${stack}`;

export const stackVariablesKind: Kind<StackVariables> = {
  indexes: {},
};
