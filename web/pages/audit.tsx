import { useEffect, useState } from 'react';
import { useSearchParams } from 'wouter';
import { COMMAND } from '../../src/commands/names.ts';
import { Badge, Card, Command, Failure, Loading, Notice, Page, Table, useParam } from '../components/basics.tsx';
import { Field, Select } from '../components/fields.tsx';
import { useApi, v1 } from '../data/api.ts';
import { count, dateTime, quote, sentence } from '../data/format.ts';
import type { QueryOf } from '../data/types.ts';

const PAGE_RECORDS = 200;
/** Each query reads the logs of all managers, so it waits until the user stops typing. */
const TYPING_MS = 300;
const FILTERS = ['user', 'action', 'object', 'result', 'until'] satisfies Array<keyof QueryOf<'GET /audit'>>;
const ACTIONS = [
  'login',
  'exec',
  'create',
  'update',
  'delete',
  'service',
  'secret',
  'config',
  'network',
  'volume',
  'node',
  'user',
  'credential',
];
const tones = { success: 'good', failure: 'warn', denied: 'bad', started: 'busy' } as const;

function useFilter(name: string) {
  const [value, onChange] = useParam(name);
  return { label: sentence(name), value, onChange };
}

export function Audit() {
  const [until, setUntil] = useParam('until');
  const filters = [...useSearchParams()[0]].filter(([name]) => FILTERS.some((filter) => filter === name));
  const typed = String(new URLSearchParams(filters));
  const [query, setQuery] = useState(typed);
  useEffect(() => {
    const timer = setTimeout(() => setQuery(typed), TYPING_MS);
    return () => clearTimeout(timer);
  }, [typed]);
  const selection = { ...Object.fromEntries(new URLSearchParams(query)), limit: PAGE_RECORDS };
  const { data, error, refetch } = useApi(v1('GET /audit', { query: selection }));
  const rows = data?.Records.map((record, at) => ({ ...record, ID: String(at) })).reverse();
  return (
    <Page
      title="Audit log"
      about="Changes, logins, terminals and denied requests on all managers."
      actions={
        <>
          {until && (
            <button type="button" onClick={() => setUntil('')}>
              Newest records
            </button>
          )}
          {rows?.length === PAGE_RECORDS && (
            <button type="button" onClick={() => setUntil(rows.at(-1)?.Time ?? '')}>
              Older records
            </button>
          )}
          <button type="button" onClick={() => refetch()}>
            Refresh
          </button>
        </>
      }
    >
      <div className="fields">
        <Field type="search" placeholder="Anyone" {...useFilter('user')} />
        <Field type="search" placeholder="Any action" suggestions={ACTIONS} {...useFilter('action')} />
        <Field type="search" placeholder="Start of a name" {...useFilter('object')} />
        <Select
          options={{ '': 'Any result', success: 'Success', failure: 'Failure', denied: 'Denied', started: 'Started' }}
          {...useFilter('result')}
        />
      </div>
      {data?.Missing.map((missing) => (
        <Notice key={missing.Node} tone="warn">
          The records of {missing.Node} are missing ({missing.Error}).
        </Notice>
      ))}
      {rows === undefined ? (
        <Loading error={error} />
      ) : (
        <Card title={count(rows.length, 'record')} aside={until ? `Up to ${dateTime(until)}` : 'Newest first'}>
          <Failure error={error} />
          <Table
            rows={rows}
            step={PAGE_RECORDS}
            empty="No records match."
            columns={{
              Time: ({ Time }) => (
                <time className="muted" title={Time}>
                  {dateTime(Time)}
                </time>
              ),
              User: ({ User, Via }) =>
                User ? <strong>{User}</strong> : <span className="muted">({Via === 'https' ? 'anonymous' : Via})</span>,
              Action: ({ Action, Request }) => <code title={Request}>{Action}</code>,
              Object: ({ Object: name, Details = {}, Job, Reason, Request }) => (
                <>
                  <span className="details">{name}</span>{' '}
                  <small className="details">
                    {[
                      ...Object.entries({ ...Details, ...(Job && { job: Job }) }).map((entry) => entry.join('=')),
                      Reason,
                    ]
                      .join(' ')
                      .trim() || Request}
                  </small>
                </>
              ),
              Result: ({ Result, Count = 1 }) => (
                <Badge tone={tones[Result]} label={sentence(Result) + (Count > 1 ? ` ×${Count}` : '')} />
              ),
              From: ({ Address, Node }) => <span className="muted">{Address ?? Node}</span>,
            }}
          />
        </Card>
      )}
      <Command text={[COMMAND.audit, ...filters.map(([name, value]) => `--${name} ${quote(value)}`)].join(' ')} />
    </Page>
  );
}
