import type { Plan } from '../plan/index.ts';

/** What the commands share: what they play, where they write, what ends them. */
export interface Shell {
  readonly plan: Plan;
  readonly signal: AbortSignal;
  readonly write: (text: string) => void;
}
