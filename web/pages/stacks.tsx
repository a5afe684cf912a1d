import { Link } from 'wouter';
import { COMMAND, commandLine } from '../../src/commands/names.ts';
import { parentStackOf } from '../../src/model/access/preview-name.ts';
import { Ago, Badge, Blank, Card, Loading, Page, Table, Tabs } from '../components/basics.tsx';
import { DrillStack, StackClones } from '../components/clones.tsx';
import { Deployments } from '../components/deployments.tsx';
import { Timeline } from '../components/history.tsx';
import { Icon } from '../components/icon.tsx';
import { Logs, Tasks } from '../components/objects.tsx';
import { BringBackStack, MissingStack, RemoveStack, RestartStack, StackOperations } from '../components/operations.tsx';
import { DataCard } from '../components/protection.tsx';
import { Findings } from '../components/remedies.tsx';
import { Traffic } from '../components/traffic.tsx';
import { UndoActions } from '../components/undo.tsx';
import { useCluster, useStatus } from '../data/cluster.ts';
import { findingsOf } from '../data/findings.ts';
import { count, quote } from '../data/format.ts';
import { denial } from '../data/session.ts';
import { revisionState, stackHref, useStacks } from '../data/stacks.ts';
import { ServiceTable } from './services.tsx';
import { Variables } from './variables.tsx';

export function Stacks() {
  const { data, error } = useStacks();
  const deploy = !denial.create() && (
    <Link className="button primary" href="/deploy">
      Deploy a Compose file
    </Link>
  );
  return (
    <Page title="Stacks" about="A stack is an application that was deployed from a Compose file." actions={deploy}>
      {data === undefined && <Loading error={error} />}
      {data?.length === 0 && (
        <Blank icon="stack" title="No stacks yet" command={COMMAND.deploy}>
          Paste a Compose file, or run this command in its directory.
        </Blank>
      )}
      {data !== undefined && data.length > 0 && (
        <Card title={count(data.length, 'stack')}>
          <Table
            rows={data.map((stack) => ({ ...stack, ID: stack.Name }))}
            empty=""
            columns={{
              Stack: ({ Name }) => (
                <Link className="name" href={stackHref(Name)}>
                  <Icon name="stack" />
                  {Name}
                </Link>
              ),
              Services: ({ Services }) => Services,
              Revision: ({ Current }) => Current ?? '–',
              'Last deployment': ({ Latest }) => (Latest ? <Badge {...revisionState(Latest)} /> : '–'),
              Started: ({ Latest }) => (Latest ? <Ago time={Latest.CreatedAt} /> : '–'),
            }}
          />
        </Card>
      )}
    </Page>
  );
}

export function StackPage({ name, tab }: { name: string; tab: string | undefined }) {
  const cluster = useCluster();
  const { data: summaries, error } = useStacks();
  // The router decodes a path with `decodeURI`, which leaves reserved characters encoded.
  const isNamed = (candidate: string) => decodeURI(encodeURIComponent(candidate)) === name;
  const summary = summaries?.find(({ Name }) => isNamed(Name));
  // The feed still shows the services while the cluster has no leader, and a removed stack has only its summary.
  const stack = cluster.stacks.find(isNamed) ?? summary?.Name;
  if (stack === undefined) return summaries === undefined ? <Loading error={error} /> : <MissingStack name={name} />;
  const services = cluster.services.filter(({ Stack }) => Stack === stack);
  const latest = summary?.Latest;
  const noDeployments = (
    <Blank icon="stack" title="No revisions yet" command={commandLine(COMMAND.deploy, '--name', stack)}>
      The first deployment with Ruche records the running services as a revision.
    </Blank>
  );
  const deployments = latest ? <Deployments name={stack} latest={latest} /> : noDeployments;
  return (
    <Page
      title={stack}
      {...(latest && { state: revisionState(latest) })}
      about={summary?.Current === undefined ? 'Stack' : `Stack at revision ${summary.Current}`}
      actions={
        !denial.operate(stack) && (
          <>
            <UndoActions stack={stack} latest={latest} />
            {services.length > 0 && <RestartStack name={stack} services={services} />}
            {services.length > 0 && <DrillStack name={stack} />}
            {services.length === 0 && <BringBackStack name={stack} />}
            <RemoveStack name={stack} />
            <Link className="button" href={`/deploy?name=${encodeURIComponent(stack)}`}>
              Deploy a new revision
            </Link>
          </>
        )
      }
    >
      <Tabs
        base={stackHref(stack)}
        current={tab}
        views={{
          services: (
            <>
              <StackFindings stack={stack} />
              <StackOperations stack={stack} />
              <ServiceTable services={services} />
              <DataCard includes={({ Stack }) => Stack === stack} />
              <StackClones stack={stack} />
              <Traffic subject={{ stack }} services={services} />
            </>
          ),
          deployments: summaries === undefined ? <Loading error={error} /> : deployments,
          // A preview gets the variables of its stack.
          ...(parentStackOf(stack) === undefined && { variables: <Variables stack={stack} /> }),
          history: <Timeline filter={{ stack }} args={['--stack', stack]} />,
          tasks: <Tasks tasks={cluster.tasks.filter(({ Stack }) => Stack === stack)} />,
          logs:
            services.length === 0 ? (
              <p className="empty">The stack has no services, so it has no logs to follow.</p>
            ) : (
              <Logs
                name={stack}
                scope={{ services: services.map(({ ID }) => ID) }}
                command={`${COMMAND.dockerStackServices} -q ${quote(stack)} | xargs -n1 -P0 ${COMMAND.dockerServiceLogs} -f`}
              />
            ),
        }}
      />
    </Page>
  );
}

function StackFindings({ stack }: { stack: string }) {
  const { data: status } = useStatus();
  return status && <Findings findings={findingsOf(status).filter((finding) => finding.stack === stack)} />;
}
