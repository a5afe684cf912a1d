import type { Author } from '../access/grant.ts';
import { LEVEL_0_5 } from '../cluster/feature-level.ts';
import type { Kind } from '../kind.ts';
import type { InternalMeta, Meta, Timestamp } from '../meta.ts';

/** The limit for all variables of a stack with their metadata. Each change writes them as one entry of the Raft log. */
export const MAX_VARIABLES_BYTES = 512 * 1024;

export interface StackVariable {
  readonly Name: string;
  /** It is absent once the variable has been removed, because a removal must be deployed too. */
  readonly Value?: string;
  /** The generation that last changed it, or 0 if it was copied from the deployed `.env`. */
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

export const stackVariablesKind: Kind<StackVariables> = { level: LEVEL_0_5, indexes: {} };
