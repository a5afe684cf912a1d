import { Link, useLocation } from 'wouter';
import { COMMAND, commandLine } from '../../src/commands/names.ts';
import { Action, Confirm } from '../components/action.tsx';
import {
  Ago,
  Badge,
  Blank,
  Card,
  Loading,
  NameLink,
  NotFound,
  Notice,
  Page,
  Search,
  Table,
  useMatcher,
  useParam,
} from '../components/basics.tsx';
import { ServiceLink, UsedBy } from '../components/objects.tsx';
import { remove, useApi } from '../data/api.ts';
import { useCluster } from '../data/cluster.ts';
import { count, sentence } from '../data/format.ts';
import {
  currentVersion,
  decode,
  type PayloadKind,
  referencesTo,
  routeLabels,
  seriesOf,
  usersOf,
} from '../data/payloads.ts';
import { denial } from '../data/session.ts';
import { useSpecs, versionOf } from '../data/specs.ts';
import { serviceState } from '../data/states.ts';
import type { Config, NamedSummary } from '../data/types.ts';
import { CreatePayload, RotatePayload } from './payload-actions.tsx';
import { StackLink } from './services.tsx';

const descriptions = {
  secret: 'Passwords and keys that only the tasks of a service can read.',
  config: 'Files that the cluster delivers to the tasks of a service.',
};

export function Payloads({ kind }: { kind: PayloadKind }) {
  const all = useCluster().named[kind];
  const { data: services, error } = useSpecs();
  const details = useApi<Config[]>(`/${kind}s`, { version: versionOf(all) });
  const created = new Map<string, string>(details.data?.map(({ ID, CreatedAt }) => [ID, CreatedAt]));
  const matches = useMatcher();
  const rows = Array.from(Map.groupBy(all, seriesOf))
    .flatMap(([series, versions]) => {
      const current = currentVersion(kind, versions, services ?? []);
      return current === undefined ? [] : { ...current, series, versions };
    })
    .filter(({ Name, Stack = '' }) => [Name, Stack].some(matches));
  return (
    <Page
      title={`${sentence(kind)}s`}
      about={descriptions[kind]}
      actions={
        <>
          <Search label={`Filter ${kind}s`} />
          <Action label={`Create a ${kind}`} subject="" kind="primary" denied={denial.create()}>
            <CreatePayload kind={kind} />
          </Action>
        </>
      }
    >
      {all.length === 0 ? (
        <Blank
          icon={kind}
          title={`No ${kind}s yet`}
          command={`${COMMAND.dockerServiceUpdate} --${kind}-add NAME SERVICE`}
        >
          Create one, and then give it to a service.
        </Blank>
      ) : (
        <Card title={count(rows.length, kind)} aside={services && details.error?.message}>
          {services === undefined ? (
            <Loading error={error} />
          ) : (
            <Table
              rows={rows}
              empty={`No ${kind}s match.`}
              columns={{
                Name: ({ series }) => <NameLink kind={kind} name={series} />,
                Versions: ({ versions }) => versions.length,
                Stack: ({ Stack }) => (Stack ? <StackLink name={Stack} /> : '–'),
                'Used by': ({ versions }) => (
                  <UsedBy services={[...new Set(versions.flatMap((each) => usersOf(kind, each, services)))]} />
                ),
                Created: ({ ID }) => {
                  const time = created.get(ID);
                  return time && <Ago time={time} />;
                },
              }}
            />
          )}
        </Card>
      )}
    </Page>
  );
}

export function PayloadPage({ kind, name }: { kind: PayloadKind; name: string }) {
  const all = useCluster().named[kind];
  const specs = useSpecs();
  const [chosen] = useParam('version');
  const named = all.find((payload) => payload.Name === name || seriesOf(payload) === name);
  if (named === undefined) return <NotFound what={kind} />;
  const versions = all.filter((payload) => seriesOf(payload) === seriesOf(named));
  const current = specs.data && currentVersion(kind, versions, specs.data);
  if (current === undefined) return <Loading error={specs.error} />;
  const summary = versions.find(({ ID }) => ID === chosen) ?? current;
  return <Payload kind={kind} summary={summary} current={current} versions={versions} />;
}

interface VersionsProps {
  kind: PayloadKind;
  /** The version that the page shows. */
  summary: NamedSummary;
  current: NamedSummary;
  versions: readonly NamedSummary[];
}

function Versions({ kind, summary, current, versions }: VersionsProps) {
  return (
    <Card title="Versions">
      <Table
        rows={versions.toReversed()}
        empty=""
        columns={{
          Version: ({ ID, Name }) => (
            <Link
              className="name"
              href={`/${kind}s/${seriesOf(current)}?version=${ID}`}
              aria-current={ID === summary.ID}
            >
              {Name}
            </Link>
          ),
          State: ({ ID }) =>
            ID === current.ID ? <Badge tone="good" label="Current" /> : <Badge tone="idle" label="Earlier" />,
        }}
      />
    </Card>
  );
}

function Payload(props: VersionsProps) {
  const { kind, summary, current, versions } = props;
  const { ID, Name, Stack, Version } = summary;
  const series = seriesOf(summary);
  const [, navigate] = useLocation();
  const { serviceById } = useCluster();
  const specs = useSpecs();
  const { data, error } = useApi<Config>(`/${kind}s/${ID}`, { version: Version });
  if (!data || !specs.data) return <Loading error={error ?? specs.error} />;
  const users = usersOf(kind, summary, specs.data);
  const former = specs.data.filter(({ PreviousSpec }) => referencesTo(ID, PreviousSpec).length > 0);
  const rows = users.flatMap(({ ID: serviceId, Spec }) => {
    const service = serviceById.get(serviceId);
    return service ? referencesTo(ID, Spec).map(({ File }) => ({ ...File, ID: serviceId + File?.Name, service })) : [];
  });
  const routed = users.filter(({ Spec }) => routeLabels(kind, summary, Spec).length > 0);
  const denied = denial.operate(Stack);
  const text = kind === 'config' && data.Spec.Data ? decode(data.Spec.Data) : undefined;
  const withheld =
    kind === 'secret'
      ? 'The API never returns the content of a secret. To change it, rotate the secret.'
      : data.Spec.Data
        ? 'The content is binary.'
        : denied;
  return (
    <Page
      title={series}
      {...(ID !== current.ID && { state: { tone: 'idle', label: `Earlier version ${Name}` } as const })}
      about={
        <>
          {sentence(kind)}{' '}
          {Stack && (
            <>
              in <StackLink name={Stack} />
            </>
          )}{' '}
          · created <Ago time={data.CreatedAt} />
        </>
      }
      actions={
        <>
          <Action
            label="Rotate"
            subject={series}
            kind="primary"
            denied={denied ?? (ID === current.ID ? undefined : 'This is an earlier version. Open the current one.')}
            outlivesButton
          >
            <RotatePayload kind={kind} old={summary} spec={data.Spec} users={users} />
          </Action>
          <Action
            label="Remove"
            subject={Name}
            denied={denied ?? (users.length > 0 ? 'A service still uses it.' : undefined)}
          >
            <Confirm
              verb="Remove"
              isDestructive
              command={commandLine(kind === 'secret' ? COMMAND.dockerSecretRm : COMMAND.dockerConfigRm, Name)}
              run={() => remove(`/${kind}s/${ID}`).then(() => navigate(`/${kind}s`))}
            >
              This deletes the {kind}. It cannot be undone.
              {former.length > 0 && (
                <Notice tone="warn">
                  These services cannot roll back without it: {former.map(({ Spec }) => Spec.Name).join(', ')}
                </Notice>
              )}
            </Confirm>
          </Action>
        </>
      }
    >
      <Card title="Used by" aside={count(users.length, 'service')}>
        <Table
          rows={rows}
          empty={routed.length > 0 ? 'No task receives this secret.' : `No service uses this ${kind}.`}
          columns={{
            Service: ({ service }) => <ServiceLink service={service} />,
            State: ({ service }) => <Badge {...serviceState(service)} />,
            Path: ({ Name: path }) =>
              path && <code>{path.replace(/^(?!\/)/, kind === 'secret' ? '/run/secrets/' : '/')}</code>,
            Owner: ({ UID, GID }) => (
              <code>
                {UID || 0}:{GID || 0}
              </code>
            ),
            Mode: ({ Mode = 0 }) => <code>{Mode.toString(8).padStart(4, '0')}</code>,
          }}
        />
      </Card>
      {routed.length > 0 && (
        <Card title="Used by the routes of">
          <UsedBy services={routed} />
        </Card>
      )}
      <Card title="Content" aside={data.Spec.Templating?.Name && 'Rendered as a template for each task'}>
        {text === undefined ? <p className="muted">{withheld}</p> : <pre>{text}</pre>}
      </Card>
      {versions.length > 1 && <Versions {...props} />}
    </Page>
  );
}
