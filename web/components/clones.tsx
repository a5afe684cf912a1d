// Rehearsals and drills. The managers run them on a sealed copy of the data, so they continue when the page is closed.

import { useMutation } from '@tanstack/react-query';
import { commandOf } from '../../src/commands/render.ts';
import type { CloneInfo } from '../../src/contract/index.ts';
import { describeCloneData, describeCloneResults, describeOutcome } from '../../src/contract/wording/clones.ts';
import { send, useApi, v1 } from '../data/api.ts';
import { denial } from '../data/session.ts';
import { useProtection } from '../data/volumes.ts';
import { Action, Confirm } from './action.tsx';
import { Ago, Card, Failure, Notice } from './basics.tsx';
import { ProgressFooter } from './data-actions.tsx';

const PROGRESS_MS = 1_000;
const LIST_MS = 3_000;

const toneOf = ({ State }: CloneInfo) => (State === 'passed' ? 'good' : State === 'failed' ? 'bad' : 'warn');

/** Returns the latest state of a clone that the page has started. */
export function useClone(started: CloneInfo | undefined): CloneInfo | undefined {
  const request = v1('GET /clones/{name}', { name: started?.Name ?? '', query: {} });
  const enabled = started !== undefined && started.EndedAt === undefined;
  return useApi(request, { everyMs: PROGRESS_MS, enabled }).data ?? started;
}

export function CloneProgress({ clone }: { clone: CloneInfo }) {
  const lines = [...describeCloneData(clone).map((line) => line.trim()), ...describeCloneResults(clone)];
  return (
    <>
      {clone.EndedAt === undefined ? (
        <Notice tone="busy">
          The {clone.Purpose} is in progress{clone.Progress && `: ${clone.Progress}`}.
        </Notice>
      ) : (
        <Notice tone={toneOf(clone)}>{describeOutcome(clone)}</Notice>
      )}
      {lines.length > 0 && <pre>{lines.join('\n')}</pre>}
    </>
  );
}

/** Needs no confirmation, because it deletes only the copy. */
export function CancelClone({ clone: { Name, Purpose, EndedAt } }: { clone: CloneInfo }) {
  const { mutate, error, isPending } = useMutation({
    mutationFn: () => send(v1('POST /clones/{name}/cancel', { name: Name })),
  });
  if (EndedAt !== undefined) return null;
  return (
    <>
      <Failure error={error} />
      <button type="button" disabled={isPending} onClick={() => mutate()}>
        Cancel the {Purpose}
      </button>
    </>
  );
}

/** Shows the latest rehearsal and the latest drill of a stack, from any client. */
export function StackClones({ stack }: { stack: string }) {
  const enabled = !denial.operate(stack);
  const { data = [] } = useApi(v1('GET /clones', { query: { stack } }), { everyMs: LIST_MS, enabled });
  const latest = ['rehearsal', 'drill'].flatMap((purpose) => data.findLast(({ Purpose }) => Purpose === purpose) ?? []);
  return latest.map((clone) => (
    <Card
      key={clone.Name}
      title={`Latest ${clone.Purpose}`}
      aside={
        <>
          <Ago time={clone.StartedAt} />
          <CancelClone clone={clone} />
        </>
      }
    >
      <CloneProgress clone={clone} />
    </Card>
  ));
}

export function DrillStack({ name }: { name: string }) {
  const hasData = useProtection().data?.Volumes.some(({ Stack }) => Stack === name);
  return (
    hasData && (
      <Action label="Drill" subject={`the backup of ${name}`} denied={denial.operate(name)} outlivesButton>
        <Confirm
          verb="Start the drill"
          command={commandOf({ Kind: 'drill-backup', Stack: name })}
          run={() => send(v1('POST /stacks/{name}/drill', { name, query: {} }))}
          result={(started) => <DrillResult started={started} />}
        >
          The cluster restores the newest backup into a sealed copy of {name}, and checks that it works. The stack
          itself is not changed.
        </Confirm>
      </Action>
    )
  );
}

function DrillResult({ started }: { started: CloneInfo }) {
  const clone = useClone(started) ?? started;
  return (
    <>
      <CloneProgress clone={clone} />
      <ProgressFooter isOver={clone.EndedAt !== undefined}>
        <CancelClone clone={clone} />
      </ProgressFooter>
    </>
  );
}
