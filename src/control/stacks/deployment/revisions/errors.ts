import { plainMessageOf, RucheError } from '../../../../base/index.ts';
import { cancellationOfDeployment, type Explanation, type StoredStack } from '../../../../model/index.ts';
import type { View } from '../../../../store/index.ts';
import { controlError } from '../../../errors.ts';
import { latestRecord, servicesOfStack } from './lookup.ts';

export const invalidStack = (reason: Explanation) => controlError('stack-invalid', { reason });

/** Returns the error for a change during a deployment. Waiting is no remedy if the deployment itself waits for a promotion. */
export function busyStack(view: View, stack: StoredStack): RucheError {
  const params = { name: stack.Spec.Name, revision: latestRecord(stack).Number };
  const [service] = [...servicesOfStack(view, params.name)].find(([, { Internal }]) => Internal.Canary) ?? [];
  const cancellation = cancellationOfDeployment(stack);
  return service === undefined || cancellation === undefined
    ? controlError('stack-busy', { ...params, cancellation })
    : controlError('stack-has-canary', { ...params, service });
}

/** Runs a check, and adds the name of its object to the message of an error for the user. */
export function about<Result>(subject: string, check: () => Result): Result {
  try {
    return check();
  } catch (error) {
    if (!(error instanceof RucheError)) throw error;
    // Keep the error's code and parameters, because they decide which names a user may see.
    const { code, params, retryable, remedies } = error;
    const kind = error.kind === 'internal' ? 'invalid' : error.kind;
    throw new RucheError({ code, kind, retryable, message: `${subject}: ${plainMessageOf(error)}` }, params, remedies);
  }
}
