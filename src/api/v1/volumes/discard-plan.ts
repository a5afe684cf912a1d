import { hash } from 'node:crypto';
import type { DiscardPlan, VolumeResetRequest } from '../../../contract/index.ts';
import { controlError } from '../../../control/index.ts';
import { type Explanation, remediesOf } from '../../../model/index.ts';
import type { Exchange } from '../../http/exchange.ts';

export const refused = (reason: string) => controlError('volume-refused', { reason });

/** Returns a plan. It throws if the request confirms another one. */
export function planOf(
  exchange: Exchange,
  { Plan }: VolumeResetRequest,
  subject: { readonly id: string | undefined; readonly name: string },
  steps: readonly Explanation[],
): DiscardPlan {
  const Steps = steps.map(String);
  const Fingerprint = hash('sha256', JSON.stringify([subject, Steps])).slice(0, 32);
  if (Plan !== undefined && Plan !== Fingerprint)
    throw refused(`${subject.name} has changed since the plan was made; try again`);
  exchange.subject = { ...subject, id: Plan === undefined ? undefined : subject.id };
  return { Steps, ...remediesOf(...steps), Fingerprint };
}
