import { type StackChange, stackChangeRequest, withoutRehearsal } from '../../src/contract/stack-change.ts';
import { describeRevisionState } from '../../src/contract/wording/stacks.ts';
import { queries, send, useApi, v1 } from './api.ts';
import { sentence } from './format.ts';
import type { State, Tone } from './states.ts';
import type { Plan, RevisionInfo } from './types.ts';

export const STACKS = v1('GET /stacks');
/** The feed has no stacks, so their pages poll. */
const LIST_MS = 3_000;

export const stackHref = (name: string) => `/stacks/${encodeURIComponent(name)}`;
export const useStacks = () => useApi(STACKS, { everyMs: LIST_MS });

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

export type { StackChange };

export function fetchPlan(change: StackChange, showsValues: boolean): Promise<Plan> {
  return send(stackChangeRequest(change, { 'dry-run': true, 'show-values': showsValues }));
}

/** Starts exactly the given plan. The manager refuses it if the stack has changed or a tag has moved since. */
export async function applyPlan(change: StackChange, { Fingerprint }: Plan): Promise<void> {
  await send(stackChangeRequest(withoutRehearsal(change), { plan: Fingerprint }));
  // The next page must not show the result of the previous deployment as if it were this one's.
  await queries.invalidateQueries({ queryKey: [STACKS.path], refetchType: 'all' });
}

export const hasWork = ({ Unchanged, Objects }: Plan) => !Unchanged || Objects.length > 0;
