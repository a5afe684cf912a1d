import type { ReactNode } from 'react';
import {
  changedServices,
  describeEffects,
  describeObjectChange,
  shortenDigests,
} from '../../src/contract/wording/stacks.ts';
import { count, sentence } from '../data/format.ts';
import { hasWork } from '../data/stacks.ts';
import type { Tone } from '../data/states.ts';
import type { FieldChange, Plan } from '../data/types.ts';
import { Notice, RemedyLinks } from './basics.tsx';

type ChangeAction = Plan['Changes'][number]['Action'] | Plan['Objects'][number]['Action'];

const tones: Partial<Record<ChangeAction, Tone>> = { create: 'good', replace: 'bad', remove: 'bad' };

/** One entry of a list with the class `changes`. */
export function Change({
  action,
  name,
  fields = [],
  children,
}: {
  action: ChangeAction;
  name: string;
  fields?: readonly FieldChange[];
  children?: ReactNode;
}) {
  return (
    <li>
      <span className={`badge ${tones[action] ?? 'warn'}`}>{sentence(action)}</span> <strong>{name}</strong>
      <span className="muted">{children}</span>
      {fields.length > 0 && (
        <pre>
          {fields.map((field) => (
            <FieldLines key={field.Field} {...field} />
          ))}
        </pre>
      )}
    </li>
  );
}

function FieldLines({ Field, Action, Before, After, Redacted, OverwritesManual }: FieldChange) {
  const manual = OverwritesManual ? ' (overwrites a manual change)' : '';
  const format = (value: string) => `${Field}: ${Field === 'image' ? shortenDigests(value) : value}`;
  if (Redacted) return <span>{`${{ add: '+', change: '~', remove: '-' }[Action]} ${Field}: (hidden)${manual}`}</span>;
  return (
    <>
      {Before !== undefined && <del className="bad">- {format(Before) + (After === undefined ? manual : '')}</del>}
      {After !== undefined && <ins className="good">+ {format(After) + manual}</ins>}
    </>
  );
}

interface NoticesProps {
  tone: Tone;
  texts: readonly string[];
  /** The same warnings with their remedies. */
  details?: Plan['WarningDetails'];
}

export function Notices({ tone, texts, details = [] }: NoticesProps) {
  return [...new Set(texts)].map((text) => (
    <Notice key={text} tone={tone}>
      {text}
      <RemedyLinks remedies={details.find(({ Message }) => Message === text)?.Remedies ?? []} />
    </Notice>
  ));
}

/** Shows what a deployment or a rollback would do. What needs attention comes last, next to the button. */
export function PlanDetails({ plan }: { plan: Plan }) {
  const { Objects, ManualChanges, Fit, Adopts } = plan;
  const changed = changedServices(plan);
  const notes = [...(plan.Placement ?? []), ...plan.Warnings];
  const repeated = notes.filter((note) => plan.RepeatedNotes?.includes(note));
  const unchanged = plan.Changes.length - changed.length;
  const summary = [
    Adopts !== undefined && `The services are first saved as revision ${Adopts}, so that a failure can return to them.`,
    unchanged > 0 && `The plan leaves ${count(unchanged, 'service')} unchanged.`,
    changed.length > 0 && Fit?.State === 'fits' && 'All tasks fit.',
  ].filter((text) => text !== false);
  const unknownFit = Fit?.Reason === undefined ? [] : [`It is unknown whether the tasks fit: ${Fit.Reason}.`];
  const unplaced = (Fit?.Unplaced ?? []).map(({ Service, Reason }) => `The tasks of ${Service} do not fit: ${Reason}`);
  return (
    <>
      {hasWork(plan) ? (
        <>
          <ul className="changes">
            {changed.map((change) => (
              <Change key={change.Name} action={change.Action} name={change.Name} fields={change.Fields}>
                : {describeEffects(change)}
                {change.Check !== undefined && <span className="muted">; {change.Check}</span>}
              </Change>
            ))}
            {Objects.map((object) => (
              <Change key={object.Kind + object.Name} action={object.Action} name={`${object.Kind} ${object.Name}`}>
                {describeObjectChange(object)}
              </Change>
            ))}
          </ul>
          {summary.length > 0 && <p className="muted">{summary.join(' ')}</p>}
        </>
      ) : (
        <Notice tone="good">The stack is unchanged. Revision {plan.Revision} is running.</Notice>
      )}
      {ManualChanges.length > 0 && (
        <>
          <strong>Changed by other commands since the last deployment</strong>
          <ul className="changes">
            {ManualChanges.map(({ Name, Action, Fields }) => (
              <Change key={Name} action={Action} name={Name} fields={Fields} />
            ))}
          </ul>
        </>
      )}
      {repeated.length > 0 && (
        <details>
          <summary>{count(repeated.length, 'earlier note')}</summary>
          <Notices tone="warn" texts={repeated} />
        </details>
      )}
      <Notices
        tone="warn"
        texts={[...notes.filter((note) => !repeated.includes(note)), ...unknownFit]}
        details={plan.WarningDetails}
      />
      <Notices tone="bad" texts={[...plan.DataWarnings, ...unplaced]} details={plan.WarningDetails} />
    </>
  );
}
