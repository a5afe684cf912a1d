// The changes to a stack that the managers carry out. The dashboard submits one request for each, and then only reads.

import { useState } from 'react';
import { Link } from 'wouter';
import { describeFailure } from '../../src/contract/wording/stacks.ts';
import { COMMAND, commandLine } from '../../src/model/commands/names.ts';
import { refresh, send, useApi, v1 } from '../data/api.ts';
import { denial } from '../data/session.ts';
import { isInProgress, STACKS } from '../data/stacks.ts';
import { Action, Confirm } from './action.tsx';
import { Loading, Notice } from './basics.tsx';
import { ProgressFooter } from './data-actions.tsx';
import { ProgressTable } from './deployments.tsx';
import { Checkbox } from './fields.tsx';
import { Notices } from './plan.tsx';
import { PlannedAction } from './planned-action.tsx';

const PROGRESS_MS = 500;

/** Shows the progress and the result of a restart, a rotation or a restore. */
export function OperationResult({ id }: { id: number }) {
  const { data, error } = useApi(v1('GET /operations/{id}', { id: String(id), query: {} }), { everyMs: PROGRESS_MS });
  if (data === undefined) return <Loading error={error} />;
  const { Revision, Services, Rollback, FailureLog = [] } = data.Deployment;
  const hasEnded = !isInProgress(Revision);
  return (
    <>
      {Revision.State === 'succeeded' && <Notice tone="good">The {data.Kind} has succeeded.</Notice>}
      {Revision.Failure && (
        <Notice tone="bad">
          The {data.Kind} failed: {describeFailure(Revision)}
        </Notice>
      )}
      {FailureLog.length > 0 && <pre>{FailureLog.join('\n')}</pre>}
      <Notices tone="warn" texts={Revision.Notes} />
      {Services.length > 0 && (
        <ProgressTable entries={Services} isRollback={false} isOver={hasEnded || Revision.Failure !== undefined} />
      )}
      {Rollback.length > 0 && <ProgressTable entries={Rollback} isRollback isOver={hasEnded} />}
      <ProgressFooter isOver={hasEnded} />
    </>
  );
}

export function RemoveStack({ name }: { name: string }) {
  return (
    <Action label="Remove" subject={`the stack ${name}`} denied={denial.operate(name)}>
      <RemovalForm name={name} />
    </Action>
  );
}

function RemovalForm({ name }: { name: string }) {
  const [volumes, setVolumes] = useState(false);
  return (
    <Confirm
      verb="Remove"
      typedName={name}
      command={commandLine(COMMAND.stackRm, volumes && '--volumes', name)}
      run={() => send(v1('DELETE /stacks/{name}', { name, query: { volumes } })).then(refresh(STACKS))}
    >
      {volumes
        ? 'All services stop. The volumes go to the trash for seven days, with the secrets and the variables.'
        : 'All services stop. The volumes stay, with the secrets and the variables.'}
      {!denial.privilege('containers') && (
        <Checkbox label="Also remove the volumes" checked={volumes} onChange={setVolumes} />
      )}
    </Confirm>
  );
}

export function RestoreRemovedStack({ name, removedAt: RemovedAt }: { name: string; removedAt: string }) {
  const submit = (DryRun: boolean) => send(v1('POST /stacks/{name}/restore', { name, body: { RemovedAt, DryRun } }));
  return (
    <PlannedAction
      verb="Restore"
      name={name}
      command={commandLine(COMMAND.restore, name, '--from-trash', '--at', RemovedAt)}
      fetchPlan={() => submit(true)}
      describe={({ Volumes, Revision, Warnings }) => ({
        steps: [
          ...Volumes.map(({ Name, Hostname }) => `Restore volume ${Name} on ${Hostname}.`),
          ...(Revision === undefined ? [] : [`Start revision ${Revision} with its secrets and configs.`]),
        ],
        warnings: Warnings,
        losses: [],
      })}
      run={() => submit(false).finally(refresh(STACKS))}
      result={({ Operation, Obstacle }) => (
        <>
          {Obstacle && <Notice tone="bad">The stack cannot start: {Obstacle}</Notice>}
          {Operation === undefined ? (
            <Link className="button" href={`/stacks/${encodeURIComponent(name)}`}>
              Follow the restore
            </Link>
          ) : (
            <OperationResult id={Operation} />
          )}
        </>
      )}
    />
  );
}
