import { isDocument } from './scenario.ts';
import { describeStep, hasSucceeded, isRead, type Outcome, type Sequence } from './steps.ts';

interface Service {
  readonly Spec?: { readonly Name?: string };
  readonly UpdateStatus?: { readonly State: string };
}

/**
 * Returns the race that Docker lost in a run, if any. Such a run is not a valid reference. Both races happen inside a
 * single call, so a client cannot avoid them by waiting. They are recognized from Docker's responses alone.
 */
export function findDockerRace(sequence: Sequence, outcomes: readonly Outcome[]): string | undefined {
  if (outcomes.some(isAttachTimeout)) return 'attaching a container to a network timed out';
  if (reportsRollbackAsUpdate(sequence, outcomes)) return 'a rollback was reported as a completed update';
  return undefined;
}

/** Docker occasionally fails to attach the node's first container to a network, and gives up after 20 seconds. */
const isAttachTimeout = ({ body }: Outcome): boolean =>
  isDocument(body) && /attaching to network failed.*context deadline exceeded/.test(String(body.message));

/** If Docker completes the same rollback twice, the second pass overwrites `rollback_completed` with `completed`. */
function reportsRollbackAsUpdate({ prefix, steps }: Sequence, outcomes: readonly Outcome[]): boolean {
  const rolledBack = new Set<string | undefined>();
  for (const [index, step] of steps.entries()) {
    const outcome = outcomes[index] as Outcome;
    if (!hasSucceeded(step, outcome)) continue;
    if (!isRead(step)) {
      const [name] = new RegExp(`${prefix}(service|app)\\d+x`).exec(describeStep(step)) ?? [];
      if (step.kind === 'api' && step.query?.rollback === 'previous') rolledBack.add(name);
      else rolledBack.delete(name);
    } else if (isDocument(outcome.body)) {
      // The body is either a service or a list of services by name.
      const services = [outcome.body, ...Object.values(outcome.body)].filter(isDocument) as Service[];
      if (services.some(({ Spec, UpdateStatus }) => UpdateStatus?.State === 'completed' && rolledBack.has(Spec?.Name)))
        return true;
    }
  }
  return false;
}
