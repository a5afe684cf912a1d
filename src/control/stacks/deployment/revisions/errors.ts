import { plainMessageOf, RucheError } from '../../../../base/index.ts';
import { controlError } from '../../../errors.ts';

export const invalidStack = (reason: string) => controlError('stack-invalid', { reason });

/** Runs a check, and adds the name of its object to the message of an error for the user. */
export function about<Result>(subject: string, check: () => Result): Result {
  try {
    return check();
  } catch (error) {
    if (!(error instanceof RucheError)) throw error;
    // Keep the error's code and parameters, because they decide which names a user may see.
    const { code, params, retryable } = error;
    const kind = error.kind === 'internal' ? 'invalid' : error.kind;
    throw new RucheError({ code, kind, retryable, message: `${subject}: ${plainMessageOf(error)}` }, params);
  }
}
