// The changes to a stack that the managers carry out. The dashboard submits one request for each, and then only reads.

import { use, useState } from 'react';
import { Link, useLocation } from 'wouter';
import { useHistoryState } from 'wouter/use-browser-location';
import { COMMAND, commandLine } from '../../src/commands/names.ts';
import { commandOf } from '../../src/commands/render.ts';
import { describeFailure } from '../../src/contract/wording/stacks.ts';
import { refresh, send, useApi, v1 } from '../data/api.ts';
import { count, dateTime, sentence } from '../data/format.ts';
import { denial } from '../data/session.ts';
import { isInProgress, STACKS, stackHref } from '../data/stacks.ts';
import type { OperationStatus, ServiceSummary } from '../data/types.ts';
import { useProtection } from '../data/volumes.ts';
import { Action, CloseContext, Confirm } from './action.tsx';
import { Ago, Card, Loading, NotFound, Notice, Page, useNow } from './basics.tsx';
import { ProgressFooter } from './data-actions.tsx';
import { ProgressTable } from './deployments.tsx';
import { Checkbox } from './fields.tsx';
import { Notices } from './plan.tsx';
import { PlannedAction } from './planned-action.tsx';

const PROGRESS_MS = 500;
const LIST_MS = 2_000;
/** The page of a stack shows a result for this long. */
const RESULT_MS = 3_600_000;

/** Shows the progress and the result of a restart, a rotation or a restore. */
export function OperationResult({ id }: { id: number }) {
  const { data, error } = useApi(v1('GET /operations/{id}', { id: String(id), query: {} }), { everyMs: PROGRESS_MS });
  if (data === undefined) return <Loading error={error} />;
  return (
    <>
      <OperationProgress operation={data} />
      <ProgressFooter isOver={!isInProgress(data.Deployment.Revision)}>
        <CancelStackOperation operation={data} />
      </ProgressFooter>
    </>
  );
}

/** Shows all running operations of a stack, or else the result of the last one. */
export function StackOperations({ stack }: { stack: string }) {
  const { data = [] } = useApi(v1('GET /operations', { query: { stack } }), { everyMs: LIST_MS });
  const now = useNow(60_000);
  const isRecent = ({ Deployment: { Revision } }: OperationStatus) =>
    Revision.EndedAt === undefined || now - Date.parse(Revision.EndedAt) < RESULT_MS;
  return data.filter(isRecent).map((operation) => (
    <Card
      key={operation.ID}
      title={sentence(operation.Kind)}
      aside={
        <>
          <Ago time={operation.Deployment.Revision.CreatedAt} />
          <CancelStackOperation operation={operation} />
        </>
      }
    >
      <OperationProgress operation={operation} />
    </Card>
  ));
}

function CancelStackOperation({ operation: { ID, Kind, Stacks, Deployment } }: { operation: OperationStatus }) {
  if (Deployment.Revision.State !== 'deploying') return null;
  return (
    <Action label={`Cancel the ${Kind}`} subject="" denied={denial.operate(Stacks[0])}>
      <Confirm
        verb={`End the ${Kind}`}
        isDestructive
        command={commandLine(COMMAND.stackCancel, Stacks[0])}
        run={() => send(v1('POST /operations/{id}/cancel', { id: String(ID) }))}
      >
        {Kind === 'rotation' ? 'The services return to the earlier version.' : 'The steps that have finished stay.'}
      </Confirm>
    </Action>
  );
}

function OperationProgress({ operation: data }: { operation: OperationStatus }) {
  const { Revision, Services, Rollback, VolumeSteps, FailureLog = [] } = data.Deployment;
  const hasEnded = !isInProgress(Revision);
  return (
    <>
      {!hasEnded && Services.length === 0 && (
        <Notice tone="busy">
          The {data.Kind} is in progress{VolumeSteps && `, with ${count(VolumeSteps.Remaining, 'step')} left`}.
        </Notice>
      )}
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
    </>
  );
}

/** Restarts the services of a stack that have tasks to replace. Its jobs do not run again. */
export function RestartStack({ name, services }: { name: string; services: readonly ServiceSummary[] }) {
  const Services = services
    .filter(({ Mode, DesiredTasks }) => !Mode.endsWith('job') && DesiredTasks > 0)
    .map(({ Name }) => Name);
  const submit = (DryRun: boolean) => send(v1('POST /operations/restart', { body: { Services, DryRun } }));
  const denied = denial.operate(name) ?? (Services.length === 0 ? 'No service has a task.' : undefined);
  return (
    <Action label="Restart" subject={`the stack ${name}`} denied={denied} outlivesButton>
      <PlannedAction
        verb="Restart"
        name={name}
        command={commandLine(COMMAND.restart, ...Services)}
        fetchPlan={() => submit(true)}
        describe={({ Restarts }) => ({ steps: Restarts.map(({ Name }) => `Restart ${Name}.`), warnings: [] })}
        run={() => submit(false)}
        result={({ Operation }) =>
          Operation === undefined ? 'The restart has started.' : <OperationResult id={Operation} />
        }
      />
    </Action>
  );
}

export function RemoveStack({ name }: { name: string }) {
  return (
    <Action label="Remove" subject={`the stack ${name}`} denied={denial.operate(name)}>
      <RemovalForm name={name} />
    </Action>
  );
}

/** Marks the history entry of the page that follows a removal. */
const REMOVAL_STATE = 'removal';

function describeRemains(hasData: boolean, removesVolumes: boolean): string {
  if (!hasData)
    return 'If the stack has no volumes, its secrets, configs and Compose files are deleted, and it cannot be brought back.';
  return removesVolumes
    ? 'The volumes go to the trash for seven days, with the secrets and the variables.'
    : 'The volumes stay, with the secrets and the variables.';
}

function RemovalForm({ name }: { name: string }) {
  const [volumes, setVolumes] = useState(false);
  const [, navigate] = useLocation();
  const run = async () => {
    await send(v1('DELETE /stacks/{name}', { name, query: { volumes } }));
    refresh(STACKS)();
    navigate(`${stackHref(name)}/deployments`, { state: REMOVAL_STATE });
  };
  const hasData = useProtection().data?.Volumes.some(({ Stack }) => Stack === name);
  return (
    <Confirm
      verb="Remove"
      typedName={name}
      command={commandLine(COMMAND.stackRm, volumes && '--volumes', name)}
      run={run}
    >
      All services stop. {hasData !== undefined && describeRemains(hasData, volumes)}
      {!denial.privilege('containers') && (
        <Checkbox label="Also remove the volumes" checked={volumes} onChange={setVolumes} />
      )}
    </Confirm>
  );
}

/** The page of a stack that the cluster does not list. It shows the result of a removal, if there was one. */
export function MissingStack({ name }: { name: string }) {
  const { data, error } = useApi(v1('GET /trashed-stacks'), { everyMs: LIST_MS });
  const followsRemoval = useHistoryState() === REMOVAL_STATE;
  if (data === undefined) return <Loading error={error} />;
  const removal = data.findLast(({ Name }) => Name === name);
  if (removal === undefined && !followsRemoval) return <NotFound what="stack" />;
  return (
    <Page title={name} about="Stack" actions={<BringBackStack name={name} />}>
      <Notice tone="good">
        The stack is removed.{removal && ` It stays in the trash until ${dateTime(removal.ExpiresAt)}.`}
      </Notice>
    </Page>
  );
}

/** Offers the last removal of a stack that is still in the trash. */
export function BringBackStack({ name }: { name: string }) {
  const { data = [] } = useApi(v1('GET /trashed-stacks'), { everyMs: LIST_MS });
  const removal = data.findLast(({ Name }) => Name === name);
  return (
    removal && (
      <Action
        label="Bring back"
        subject={`the stack ${name}`}
        kind="primary"
        denied={denial.operate(name)}
        outlivesButton
      >
        <RestoreRemovedStack name={name} removedAt={removal.RemovedAt} />
      </Action>
    )
  );
}

export function RestoreRemovedStack({ name, removedAt: RemovedAt }: { name: string; removedAt: string }) {
  const close = use(CloseContext);
  const [AllowEmptyVolumes, setAllowEmptyVolumes] = useState(false);
  const submit = (DryRun: boolean) =>
    send(v1('POST /stacks/{name}/restore', { name, body: { RemovedAt, AllowEmptyVolumes, DryRun } }));
  const emptyField = (
    <Checkbox
      label="Start it even if a volume is not in the trash"
      checked={AllowEmptyVolumes}
      onChange={setAllowEmptyVolumes}
    />
  );
  return (
    <PlannedAction
      overrides={!AllowEmptyVolumes && emptyField}
      verb="Restore"
      name={name}
      command={commandOf({ Kind: 'restore-stack', Stack: name, RemovedAt, AllowEmptyVolumes })}
      fetchPlan={() => submit(true)}
      describe={({ Volumes, Revision, Warnings }) => ({
        steps: [
          ...Volumes.map(({ Name, Hostname }) => `Restore volume ${Name} on ${Hostname}.`),
          Revision === undefined
            ? 'Restore the variables. No service starts.'
            : `Start revision ${Revision} with its secrets and configs.`,
        ],
        warnings: Warnings,
        losses: [],
      })}
      run={() => submit(false).finally(refresh(STACKS))}
      result={({ Operation, Obstacle }) => (
        <>
          {Obstacle && <Notice tone="bad">The stack cannot start: {Obstacle}</Notice>}
          {Operation === undefined ? (
            <Link className="button" href={`${stackHref(name)}/deployments`} onClick={close}>
              Follow the restore
            </Link>
          ) : (
            <OperationResult id={Operation} />
          )}
        </>
      )}
    >
      {AllowEmptyVolumes && emptyField}
    </PlannedAction>
  );
}
