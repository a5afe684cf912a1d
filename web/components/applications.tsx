import { useQuery } from '@tanstack/react-query';
import { type ReactNode, useState } from 'react';
import { Link } from 'wouter';
import { Semaphore } from '../../src/base/index.ts';
import { describeSource } from '../../src/contract/wording/stacks.ts';
import { parsePreviewStack } from '../../src/model/access/preview-name.ts';
import { get, send, v1 } from '../data/api.ts';
import type { Application } from '../data/applications.ts';
import { useCluster } from '../data/cluster.ts';
import { count, dateTime, number, sum } from '../data/format.ts';
import { denial } from '../data/session.ts';
import { revisionState, stackHref } from '../data/stacks.ts';
import type { IngressStatus, RevisionInfo, StackSummary, Traffic } from '../data/types.ts';
import { useProtection } from '../data/volumes.ts';
import { Ago, Badge } from './basics.tsx';
import { DataLoss, VolumeLink } from './protection.tsx';
import { Findings } from './remedies.tsx';
import { RouteAddress } from './traffic.tsx';
import { UndoActions } from './undo.tsx';

const FIRST_APPLICATIONS = 10;
/** The page of the stack has the rest of each list. */
const MAX_LISTED = 4;
const ERROR_WINDOW_MINUTES = 10;
const ERRORS_MS = 30_000;
/** Counting the errors of a stack queries every node, so a larger cluster shows them only on the stack's page. */
const MAX_NODES_FOR_ERRORS = 48;
/** These requests are slow while a node is down, and they must leave connections for the remedies. */
const trafficRequests = new Semaphore(1);

type ProtectionQuery = ReturnType<typeof useProtection>;
type ApplicationProps = { application: Application; ingress: IngressStatus | undefined };

export function Applications({
  applications,
  ingress,
}: {
  applications: readonly Application[];
  ingress: IngressStatus | undefined;
}) {
  const [limit, setLimit] = useState(FIRST_APPLICATIONS);
  const protection = useProtection();
  return (
    <>
      <div className="applications">
        {applications.slice(0, limit).map((application) => (
          <ApplicationCard
            key={application.name ?? ''}
            application={application}
            protection={protection}
            ingress={ingress}
          />
        ))}
      </div>
      {applications.length > limit && (
        <button type="button" onClick={() => setLimit(2 * limit)}>
          Show more ({number(applications.length - limit)} remaining)
        </button>
      )}
    </>
  );
}

const Property = ({ label, children }: { label: string; children: ReactNode }) => (
  <>
    <dt>{label}</dt>
    <dd>{children}</dd>
  </>
);

const MoreLink = ({ items, href }: { items: readonly unknown[]; href: string }) =>
  items.length > MAX_LISTED && (
    <Link className="name" href={href}>
      and {items.length - MAX_LISTED} more
    </Link>
  );

function ApplicationCard({ application, ingress, protection }: ApplicationProps & { protection: ProtectionQuery }) {
  const { name, state, summary, services, routes, findings, previews } = application;
  const countsErrors = useCluster().nodes.length <= MAX_NODES_FOR_ERRORS && routes.length > 0;
  const title = name ?? 'Services without a stack';
  const href = name === undefined ? '/services' : stackHref(name);
  return (
    <article className={`card application application-${state.tone}`} aria-label={title}>
      <header className="row spread">
        <h3>
          <Link className="name" href={href}>
            {title}
          </Link>
        </h3>
        <Badge {...state} />
      </header>
      <Findings findings={findings.filter(({ tone }) => tone !== 'idle')} />
      <dl className="properties">
        {ingress && routes.length > 0 && (
          <Property label={routes.length === 1 ? 'URL' : 'URLs'}>
            {routes.slice(0, MAX_LISTED).map(({ route, state: routeState }) => (
              <div key={route.Host + route.Path} className="row">
                <RouteAddress route={route} status={ingress} />
                <Badge {...routeState} />
              </div>
            ))}
            <MoreLink items={routes} href="/ingress" />
          </Property>
        )}
        {summary?.Latest && (
          <Property label="Release">
            <Release summary={summary} latest={summary.Latest} />
          </Property>
        )}
        {name && countsErrors && (
          <Property label="Errors">
            <Errors stack={name} />
          </Property>
        )}
        <Property label="Services">
          <span className="names">
            {services.slice(0, MAX_LISTED).map(({ ID, Name, RunningTasks, UnreadyTasks = 0, DesiredTasks }) => (
              <span key={ID}>
                <Link className="name" href={`/services/${Name}`}>
                  {Name}
                </Link>{' '}
                {DesiredTasks > 0 && (
                  <span className="muted">
                    {RunningTasks - UnreadyTasks}/{DesiredTasks}
                  </span>
                )}
              </span>
            ))}
            <MoreLink items={services} href={href} />
          </span>
        </Property>
        <Data stack={name} protection={protection} />
        {previews.length > 0 && (
          <Property label="Previews">
            {previews.slice(0, MAX_LISTED).map((preview) => (
              <Preview key={preview.name} application={preview} ingress={ingress} />
            ))}
            <MoreLink items={previews} href="/stacks" />
          </Property>
        )}
      </dl>
      <Findings findings={findings.filter(({ tone }) => tone === 'idle')} />
      {name !== undefined && !denial.operate(name) && (
        <footer className="row">
          <UndoActions stack={name} latest={summary?.Latest} />
        </footer>
      )}
    </article>
  );
}

/** Shows the revision that runs, and a later one that is in progress or has failed. */
function Release({ summary: { Name, Current }, latest }: { summary: StackSummary; latest: RevisionInfo }) {
  const isLatestCurrent = latest.Number === Current;
  const { data: earlier } = useQuery({
    queryKey: ['current revision', Name, Current, latest.CreatedAt],
    queryFn: () => send(v1('GET /stacks/{name}', { name: Name })),
    select: ({ History }) => History.find((revision) => revision.Number === Current),
    enabled: !isLatestCurrent && Current !== undefined,
  });
  const current = isLatestCurrent ? latest : earlier;
  const href = `${stackHref(Name)}/deployments`;
  return (
    <>
      {Current !== undefined && (
        <p>
          <Link className="name" href={href}>
            Revision {Current}
          </Link>{' '}
          {current?.Source && `· ${describeSource(current.Source)} `}
          {current && <Ago time={current.CreatedAt} />}
        </p>
      )}
      {!isLatestCurrent && (
        <div className="row">
          <Link className="name" href={href}>
            Revision {latest.Number}
          </Link>
          <Badge {...revisionState(latest)} />
          <Ago time={latest.CreatedAt} />
        </div>
      )}
    </>
  );
}

function Errors({ stack }: { stack: string }) {
  const request = v1('GET /stacks/{name}/traffic', { name: stack, query: { window: 60 * ERROR_WINDOW_MINUTES } });
  const { data, error } = useQuery({
    queryKey: [request.path],
    queryFn: ({ signal }) => trafficRequests.run(() => get<Traffic>(request.path, signal)),
    refetchInterval: ERRORS_MS,
  });
  if (error) return <span className="muted">Unknown: {error.message}</span>;
  if (data === undefined) return <span className="muted">Counting…</span>;
  const total = (field: 'RequestRate' | 'ErrorRate') =>
    Math.round(data.StepSeconds * sum(data.Samples, (sample) => sample[field]));
  const [requests, errors] = [total('RequestRate'), total('ErrorRate')];
  return (
    <p>
      {requests === 0 ? 'No requests' : `${number(errors)} of ${count(requests, 'request')} failed`}{' '}
      <span className="muted">
        in the last {ERROR_WINDOW_MINUTES} minutes
        {data.Missing.length > 0 && ` (${count(data.Missing.length, 'node')} did not report)`}
      </span>
    </p>
  );
}

function Data({ stack, protection: { data, error } }: { stack: string | undefined; protection: ProtectionQuery }) {
  if (error)
    return (
      <Property label="Data">
        <span className="muted">Unknown: {error.message}</span>
      </Property>
    );
  const volumes = data?.Volumes.filter(({ Stack }) => Stack === stack) ?? [];
  const losses = data?.Stacks.find(({ Name }) => Name === stack);
  if (volumes.length === 0) return null;
  return (
    <Property label="Data">
      <span className="names">
        {volumes.slice(0, MAX_LISTED).map((volume) => (
          <VolumeLink key={volume.ID} volume={volume} />
        ))}
        <MoreLink items={volumes} href="/volumes" />
      </span>
      {losses && <DataLoss stack={losses} volumes={volumes} />}
    </Property>
  );
}

function Preview({ application: { name = '', state, summary, routes }, ingress }: ApplicationProps) {
  return (
    <div className="row">
      <Link className="name" href={stackHref(name)}>
        {parsePreviewStack(name)?.name}
      </Link>
      <Badge {...state} />
      {ingress && routes[0] && <RouteAddress route={routes[0].route} status={ingress} />}
      {summary?.Preview && <small>until {dateTime(summary.Preview.ExpiresAt)}</small>}
    </div>
  );
}
