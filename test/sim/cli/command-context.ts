import type { Plan } from '../plan/index.ts';

/** Inputs that all commands share: the plan to run, the abort signal and the output function. */
export interface CommandContext {
  readonly plan: Plan;
  readonly signal: AbortSignal;
  readonly write: (text: string) => void;
}
