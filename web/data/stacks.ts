import { describeRevisionState } from '../../src/contract/wording/stacks.ts';
import { post, queries, useApi, V1 } from './api.ts';
import { sentence } from './format.ts';
import type { State, Tone } from './states.ts';
import type { Plan, RevisionInfo, StackSummary } from './types.ts';

export const STACKS = `${V1}/stacks`;
/** The feed has no stacks, so their pages poll. */
const LIST_MS = 3_000;

export const stackPath = (name: string) => `${STACKS}/${encodeURIComponent(name)}`;
export const stackHref = (name: string) => `/stacks/${encodeURIComponent(name)}`;
export const useStacks = () => useApi<StackSummary[]>(STACKS, { everyMs: LIST_MS });

const tones: Record<RevisionInfo['State'], Tone> = {
  deploying: 'busy',
  'rolling-back': 'busy',
  succeeded: 'good',
  'rolled-back': 'warn',
  failed: 'bad',
  'rollback-failed': 'bad',
};

export const isInProgress = ({ State }: RevisionInfo) => tones[State] === 'busy';

export function revisionState(revision: RevisionInfo): State {
  const isPassive = revision.State === 'succeeded' && ['adopted', 'removal'].includes(revision.Origin);
  return { tone: isPassive ? 'idle' : tones[revision.State], label: sentence(describeRevisionState(revision)) };
}

/** A deployment or a rollback. The body of a deployment contains the values of secrets. */
export interface StackChange {
  readonly name: string;
  readonly action: 'deploy' | 'rollback';
  readonly body: object;
}

export function fetchPlan({ name, action, body }: StackChange, showsValues: boolean): Promise<Plan> {
  return post<Plan>(`${stackPath(name)}/${action}?dry-run=true&show-values=${showsValues}`, body);
}

/** Starts exactly the given plan. The manager refuses it if the stack has changed or a tag has moved since. */
export async function applyPlan({ name, action, body }: StackChange, { Fingerprint }: Plan): Promise<void> {
  await post(`${stackPath(name)}/${action}?plan=${Fingerprint}`, body);
  // The next page must not show the result of the previous deployment as if it were this one's.
  await queries.invalidateQueries({ queryKey: [STACKS], refetchType: 'all' });
}

export const hasWork = ({ Unchanged, Objects }: Plan) => !Unchanged || Objects.length > 0;
