import { useQuery } from '@tanstack/react-query';
import { useEffect, useState } from 'react';
import { Link } from 'wouter';
import { COMMAND, commandLine } from '../../src/commands/names.ts';
import { withAccepted } from '../../src/contract/stack-change.ts';
import {
  describeFailure,
  describeRevisionDetails,
  describeRevisionUser,
  describeSource,
  openOmissions,
  planObstacle,
  planRisks,
  progressRow,
} from '../../src/contract/wording/stacks.ts';
import { refresh, send, useApi, v1 } from '../data/api.ts';
import { quote, sentence } from '../data/format.ts';
import { denial } from '../data/session.ts';
import {
  applyPlan,
  fetchPlan,
  hasWork,
  isInProgress,
  revisionState,
  STACKS,
  type StackChange,
} from '../data/stacks.ts';
import type { DeploymentStatus, RevisionInfo } from '../data/types.ts';
import { Action, Confirm } from './action.tsx';
import { Ago, Badge, Card, Failure, Loading, Notice, RemedyLinks, Table } from './basics.tsx';
import { Checkbox } from './fields.tsx';
import { Omissions } from './omissions.tsx';
import { Change, PlanDetails } from './plan.tsx';

const PROGRESS_MS = 500;
const HISTORY_MS = 5_000;

/** Shows the newest deployment of a stack, and the revisions that it keeps. */
export function Deployments({ name, latest }: { name: string; latest: RevisionInfo }) {
  const { data, error } = useApi(v1('GET /stacks/{name}/deployment', { name, query: { revision: latest.Number } }), {
    version: latest.State,
    ...(isInProgress(latest) && { everyMs: PROGRESS_MS }),
  });
  // The list of stacks is read less often, and the page's heading must not contradict the progress.
  const isListBehind = data !== undefined && data.Revision.State !== latest.State;
  useEffect(() => {
    if (isListBehind) refresh(STACKS)();
  }, [isListBehind]);
  if (data === undefined) return <Loading error={error} />;
  return (
    <>
      <Failure error={error} />
      <Progress name={name} status={data} />
      <History name={name} latest={data.Revision} />
    </>
  );
}

function Progress({ name, status }: { name: string; status: DeploymentStatus }) {
  const { Revision, Services, Rollback } = status;
  const hasEnded = !isInProgress(Revision);
  const canaries = hasEnded || Revision.Failure ? [] : Services.filter(({ AwaitsPromotion }) => AwaitsPromotion);
  const title = (
    <span className="row">
      Revision {Revision.Number} <Badge {...revisionState(Revision)} />
    </span>
  );
  return (
    <Card title={title} aside={!hasEnded && <Cancel name={name} revision={Revision} />}>
      {canaries.map(({ Name }) => (
        <Notice key={Name} tone="warn">
          The deployment waits for the promotion of the canary of {Name}.
          <Link className="button" href={`/services/${Name}`}>
            Compare the versions
          </Link>
        </Notice>
      ))}
      {Services.filter(({ IsDown, HasErrors }) => IsDown || HasErrors).map(({ Name, HasErrors, Message }) => (
        <Notice key={Name} tone={HasErrors ? 'bad' : 'warn'}>
          Visitors of {Name} {HasErrors ? `get errors: ${Message}` : 'are not being served until a new task is ready.'}
        </Notice>
      ))}
      <Outcome status={status} />
      <ProgressTable entries={Services} isRollback={false} isOver={hasEnded || Revision.Failure !== undefined} />
      {Rollback.length > 0 && (
        <>
          <strong>Rollback to revision {Revision.RollbackTo}</strong>
          <ProgressTable entries={Rollback} isRollback isOver={hasEnded} />
        </>
      )}
    </Card>
  );
}

function Outcome({ status }: { status: DeploymentStatus }) {
  const { Revision, URLs, URLProblems = [], FailureLog, FailureLogError } = status;
  const { Number: number, State, Origin, RollbackTo, Notes } = Revision;
  const notes = State === 'rolled-back' ? [`The stack is back at revision ${RollbackTo}.`, ...Notes] : Notes;
  return (
    <>
      {State === 'succeeded' && (
        <Notice tone="good">
          {Origin === 'removal' ? 'The stack is removed.' : `Revision ${number} was deployed.`}
          <span className="links">
            {URLs.map((url) => (
              <a key={url} href={url} target="_blank" rel="noreferrer">
                {url}
              </a>
            ))}
          </span>
        </Notice>
      )}
      {URLProblems.filter(({ Pending }) => !Pending).map(({ URL, Message }) => (
        <Notice key={URL} tone="bad">
          {URL}: {Message}
        </Notice>
      ))}
      {Revision.Failure && (
        <Notice tone="bad">
          Revision {number} failed: {describeFailure(Revision)}
        </Notice>
      )}
      {FailureLog && FailureLog.length > 0 && (
        <div className="field">
          <small>Last log lines of {Revision.Failure?.Service}</small>
          <pre>{FailureLog.join('\n')}</pre>
        </div>
      )}
      {FailureLogError && <p className="muted">The log of the failed task is unavailable: {FailureLogError}</p>}
      {notes.length > 0 && (
        <Notice tone="warn">
          {notes.join(' ')}
          <RemedyLinks remedies={Revision.Remedies ?? []} />
        </Notice>
      )}
    </>
  );
}

const rowTones = { idle: 'idle', active: 'busy', done: 'good', failed: 'bad' } as const;

export function ProgressTable({
  entries,
  ...phase
}: {
  entries: DeploymentStatus['Services'];
  isRollback: boolean;
  isOver: boolean;
}) {
  return (
    <Table
      rows={entries.map((entry) => ({ ID: entry.Name, ...progressRow(entry, phase) }))}
      empty="The revision has no services."
      columns={{
        Service: ({ name }) => name,
        State: ({ kind, state }) => <Badge tone={rowTones[kind]} label={sentence(state)} />,
        Tasks: ({ count }) => count || '–',
        Details: ({ message }) => message || '–',
      }}
    />
  );
}

function Cancel({ name, revision: { State, RollbackTo } }: { name: string; revision: RevisionInfo }) {
  const effect =
    RollbackTo === undefined ? 'Its services stay as they are.' : `The stack is rolled back to revision ${RollbackTo}.`;
  return (
    // The key closes the dialog when a rollback starts, because the same request would then stop that rollback.
    <Action key={State} label="Cancel" subject="the deployment" denied={denial.operate(name)}>
      <Confirm
        verb={State === 'rolling-back' ? 'Stop the rollback' : 'End the deployment'}
        isDestructive
        command={commandLine(COMMAND.stackCancel, name)}
        run={() => send(v1('POST /stacks/{name}/cancel', { name })).then(refresh(STACKS))}
      >
        {State === 'rolling-back' ? 'The stack may then match no revision.' : `The deployment fails. ${effect}`}
      </Confirm>
    </Action>
  );
}

function History({ name, latest }: { name: string; latest: RevisionInfo }) {
  const version = `${latest.Number} ${latest.State}`;
  const { data, error } = useApi(v1('GET /stacks/{name}', { name }), { version, everyMs: HISTORY_MS });
  if (data === undefined) return <Loading error={error} />;
  const hasCommits = data.History.some(({ Source }) => Source !== undefined);
  const isBusy = isInProgress(latest);
  const rollbackDenial = ({ Number: number }: RevisionInfo) => {
    if (isBusy) return 'A deployment is in progress.';
    return number === data.Current && !data.Modified ? 'This revision is running.' : denial.operate(name);
  };
  return (
    <Card title="History" aside={data.Modified && !isBusy && `The services differ from revision ${data.Current}.`}>
      <Table
        rows={data.History.map((revision) => ({ ...revision, ID: String(revision.Number) })).reverse()}
        empty=""
        columns={{
          Revision: ({ Number: number }) => (
            <span className="row">
              {number} {number === data.Current && <span className="tag">current</span>}
            </span>
          ),
          Result: (revision) => <Badge {...revisionState(revision)} />,
          Started: ({ CreatedAt }) => <Ago time={CreatedAt} />,
          User: describeRevisionUser,
          ...(hasCommits && { Commit: ({ Source }: RevisionInfo) => (Source ? describeSource(Source) : '–') }),
          Details: (revision) => describeRevisionDetails(revision) || '–',
          Actions: (revision) =>
            revision.Origin !== 'removal' && (
              <span className="links">
                <Action label="Changes" subject={`of revision ${revision.ID}`} kind="quiet" denied={undefined}>
                  <Changes name={name} number={revision.Number} />
                </Action>
                <Action
                  label="Roll back"
                  subject={`to revision ${revision.ID}`}
                  kind="quiet"
                  denied={rollbackDenial(revision)}
                >
                  <RollBack name={name} number={revision.Number} />
                </Action>
              </span>
            ),
        }}
      />
    </Card>
  );
}

function Changes({ name, number }: { name: string; number: number }) {
  const [showsValues, setShowsValues] = useState(false);
  const query = { 'show-values': showsValues };
  const request = v1('GET /stacks/{name}/revisions/{number}/changes', { name, number, query });
  // With a version, the values are not cached after the dialog closes.
  const { data, error } = useApi(request, { version: 'dialog' });
  const base = data?.From === undefined ? 'No earlier revision is kept.' : `Compared with revision ${data.From}.`;
  return (
    <div className="stack">
      {!denial.operate(name) && (
        <Checkbox label="Show the values of variables" checked={showsValues} onChange={setShowsValues} />
      )}
      {data === undefined ? (
        <Loading error={error} />
      ) : (
        <>
          <p className="muted">
            {base} {data.Services.length === 0 && 'No service differs.'}
          </p>
          <ul className="changes">
            {data.Services.map(({ Name, Action, Fields }) => (
              <Change key={Name} action={Action} name={Name} fields={Fields} />
            ))}
          </ul>
        </>
      )}
    </div>
  );
}

/** The plan must not change while it is shown, because the button applies exactly what the user has read. */
function useRollbackPlan(change: StackChange) {
  return useQuery({
    queryKey: ['rollback plan', change.name, change.body],
    queryFn: () => fetchPlan(change, false),
    staleTime: Number.POSITIVE_INFINITY,
    gcTime: 0,
  });
}

/** Returns a stack to a revision. */
export function RollBack({ name, number }: { name: string; number: number }) {
  const [Data, setData] = useState(false);
  const [accepted, setAccepted] = useState<string[]>([]);
  const plain: StackChange = { name, action: 'rollback', body: { Revision: number, ...(Data && { Data }) } };
  const change = withAccepted(plain, accepted);
  const options = accepted.map((key) => `--accept ${quote(key)}`);
  const words = [quote(name), number, Data && '--data', ...options].filter(Boolean);
  const { data: plan, error } = useRollbackPlan(change);
  // The plan with the accepted things no longer lists them.
  const omissions = useRollbackPlan(plain).data?.Omissions ?? [];
  return (
    <Confirm
      verb="Roll back"
      command={`${COMMAND.rollback} ${words.join(' ')}`}
      run={async () => plan && applyPlan(change, plan)}
      typedName={Data && plan ? name : undefined}
      isDestructive={plan !== undefined && planRisks(plan).length > 0}
      isDisabled={
        plan === undefined || !hasWork(plan) || planObstacle(plan) !== undefined || openOmissions(plan).length > 0
      }
    >
      The stack returns to revision {number}. A rollback does not run jobs, so it undoes a migration only if it restores
      the data.
      <Checkbox label="Also restore the data, which discards all later writes" checked={Data} onChange={setData} />
      <Omissions omissions={omissions} accepted={accepted} onChange={setAccepted} />
      {plan ? <PlanDetails plan={plan} /> : <Loading error={error} />}
    </Confirm>
  );
}
