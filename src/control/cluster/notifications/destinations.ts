import type { Instant } from '../../../base/index.ts';
import {
  type ClusterProblem,
  coversStack,
  type Destination,
  destinationId,
  quoteCommand,
} from '../../../model/index.ts';
import type { Commit, Transaction, View } from '../../../store/index.ts';
import { controlError } from '../../errors.ts';
import { initialMeta } from '../../runtime/write-context.ts';
import { unchanged } from '../../runtime/writes.ts';

/** Each destination stores its own copy of the open problems. */
export const MAX_DESTINATIONS = 50;

/** A destination whose deliveries have failed for this long is a problem. A shorter failure is only retried. */
const FAILING_MS = 15_000;

export const destinationKeys = {
  keys: (view: View) => Array.from(view.list('destination'), ({ ID }) => ID),
  changedKeys: ({ changes }: Commit) => changes.filter(({ table }) => table === 'destination').map(({ id }) => id),
};

export const deliveryProblemKey = (name: string): string => `notify/${name}`;

/** Returns a problem for each destination that keeps failing at store time `now`. */
export function deliveryProblems(view: View, now: Instant): ClusterProblem[] {
  return [...view.list('destination')].flatMap(({ Spec: { Name, Format }, Internal: { Failure } }) => {
    if (Failure === undefined || now - Failure.Since < FAILING_MS) return [];
    const what = Format === 'heartbeat' ? 'heartbeats' : 'notifications';
    return {
      Key: deliveryProblemKey(Name),
      Message: `${what} to ${Name} are failing, because ${Failure.Reason}: see ${quoteCommand({ Kind: 'list-destinations' })}`,
    };
  });
}

/**
 * Returns the transaction that creates a destination, or replaces its spec and URL. A replaced destination keeps the open
 * problems and the unsent events of the stacks that it still covers.
 *
 * @throws {RucheError} `destination-name-taken` or `too-many-destinations`
 */
export function destinationWrite(
  view: View,
  request: { readonly Spec: Destination['Spec']; readonly Url: string; readonly mayReplace: boolean },
  now: Instant,
): Transaction {
  const { Spec, Url, mayReplace } = request;
  const ID = destinationId(Spec.Name);
  const stored = view.get('destination', ID);
  if (stored !== undefined && !mayReplace) throw controlError('destination-name-taken', { name: Spec.Name });
  if (stored === undefined && view.count('destination') >= MAX_DESTINATIONS)
    throw controlError('too-many-destinations', { limit: MAX_DESTINATIONS });

  const { Open = [], Outbox = [], ReportedFailures = [] } = stored?.Internal ?? {};
  const isCovered = ({ Stack }: ClusterProblem) => coversStack(Spec, Stack);
  const filteredOutbox = Outbox.map((queued) => ({ ...queued, Events: queued.Events.filter(isCovered) }));
  const Internal = {
    Revision: 0,
    Url,
    Open: Open.filter(isCovered),
    ReportedFailures,
    Outbox: filteredOutbox.filter(({ Events }) => Events.length > 0),
  };
  const object = { ...(stored ?? { ID, ...initialMeta(view, now) }), Spec, Internal };
  return {
    preconditions: [
      stored === undefined
        ? { kind: 'nameFree', table: 'destination', name: Spec.Name }
        : unchanged('destination', stored),
    ],
    changes: [{ kind: 'put', table: 'destination', object, newVersion: true }],
  };
}
