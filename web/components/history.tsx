import { useState } from 'react';
import { Link } from 'wouter';
import { COMMAND, commandLine } from '../../src/commands/names.ts';
import { describeCircumstances, describeIncomplete, describeLog } from '../../src/contract/wording/history.ts';
import { useApi, v1 } from '../data/api.ts';
import { useCluster } from '../data/cluster.ts';
import { clock, dateTime, number, sentence } from '../data/format.ts';
import type { HistoryEntry, QueryOf } from '../data/types.ts';
import { Badge, Card, Command, Failure, Loading, Notice, useNow, useParam } from './basics.tsx';
import { Select } from './fields.tsx';

const REFRESH_MS = 10_000;
const PAGE_ENTRIES = 100;
/** The API returns no more than this. */
const MAX_ENTRIES = 1_000;
const HOUR_MS = 3_600_000;

const periods = { '': 'Last 30 days', '168h': 'Last week', '24h': 'Last day', '1h': 'Last hour' };
const kinds = {
  '': 'Everything',
  failure: 'Failures',
  deployment: 'Deployments',
  scaling: 'Scaling',
  failover: 'Failovers',
  'node,condition': 'Nodes',
};
const tones = { info: 'idle', warning: 'warn', error: 'bad' } as const;

interface Scope {
  /** The query parameters that select the entries. */
  readonly filter?: QueryOf<'GET /history'>;
  /** The arguments of `ruche history` that do the same. */
  readonly args?: readonly string[];
}

/** Shows the history of the cluster, or of a service, stack or node, newest first. */
export function Timeline({ filter = {}, args = [] }: Scope) {
  const [kind, setKind] = useParam('kind');
  const [requestedPeriod, setPeriod] = useParam('since');
  const period = Object.hasOwn(periods, requestedPeriod) ? requestedPeriod : '';
  const [limit, setLimit] = useState(PAGE_ENTRIES);
  // Each new start of the period is a new query, so it moves only now and then.
  const now = useNow(HOUR_MS / 4);
  const since = period && new Date(now - Number.parseInt(period, 10) * HOUR_MS).toISOString();
  const query = { ...filter, kind, since, limit };
  const { data, error } = useApi(v1('GET /history', { query }), { everyMs: REFRESH_MS });
  const days = Map.groupBy(data?.Entries.toReversed() ?? [], ({ Time }) => dateTime(Time).slice(0, 10));
  const flags = [...args, ...(kind ? ['--kind', kind] : []), ...(period ? ['--since', period] : [])];
  return (
    <>
      <div className="fields">
        <Select label="Show" options={kinds} value={kind} onChange={setKind} />
        <Select label="Period" options={periods} value={period} onChange={setPeriod} />
      </div>
      {data?.Incomplete.filter(({ IsStart }) => !IsStart).map((missing) => (
        <Notice key={`${missing.From} ${missing.Reason}`} tone="warn">
          {sentence(describeIncomplete(missing, dateTime))}.
        </Notice>
      ))}
      {data === undefined ? (
        <Loading error={error} />
      ) : (
        <Card title="Timeline" aside="Newest first">
          <Failure error={error} />
          {days.size === 0 && <p className="empty">No entries match.</p>}
          {Array.from(days, ([day, entries]) => (
            <div key={day} className="timeline">
              <h3>{day}</h3>
              <ol>
                {entries.map((entry) => (
                  <Entry key={entry.ID} entry={entry} />
                ))}
              </ol>
            </div>
          ))}
          {data.Incomplete.filter(({ IsStart }) => IsStart).map((missing) => (
            <p key={missing.Reason} className="muted">
              {sentence(describeIncomplete(missing, dateTime))}.
            </p>
          ))}
          {data.Omitted > 0 && (
            <button
              type="button"
              disabled={limit === MAX_ENTRIES}
              onClick={() => setLimit(Math.min(2 * limit, MAX_ENTRIES))}
            >
              Show more ({number(data.Omitted)} older)
            </button>
          )}
        </Card>
      )}
      <Command text={commandLine(COMMAND.history, ...flags)} />
    </>
  );
}

function Entry({ entry }: { entry: HistoryEntry }) {
  const { Time, Kind, Action, Severity, Count, Message, Logs = [] } = entry;
  return (
    <li className={tones[Severity]}>
      <time className="muted" dateTime={Time} title={Time}>
        {clock(Time)}
      </time>
      <div>
        <div className="row">
          <Subject entry={entry} />
          {Severity === 'info' ? (
            <span className="tag">{Action}</span>
          ) : (
            <Badge tone={tones[Severity]} label={Count > 1 ? `${Action} ×${number(Count)}` : Action} />
          )}
          <span className="details">{Message}</span>
        </div>
        {Kind === 'failure' && <small className="details">{sentence(describeCircumstances(entry, dateTime))}</small>}
        {Logs.map((log) =>
          log.Lines?.length ? (
            <details key={log.TaskID}>
              <summary>{describeLog(log, dateTime).replace(/:$/, '')}</summary>
              <pre>{log.Lines.join('\n')}</pre>
            </details>
          ) : (
            <small key={log.TaskID} className="details">
              {describeLog(log, dateTime)}
            </small>
          ),
        )}
      </div>
    </li>
  );
}

/** Links to a service only if it is still the same one. */
function Subject({ entry: { Service, ServiceID = '', Stack, Nodes } }: { entry: HistoryEntry }) {
  const service = useCluster().serviceById.get(ServiceID);
  if (service === undefined) return <strong>{Service ?? Stack ?? Nodes?.[0]}</strong>;
  return (
    <Link className="name" href={`/services/${service.Name}/history`}>
      {service.Name}
    </Link>
  );
}
