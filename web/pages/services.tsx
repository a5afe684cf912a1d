import { Link } from 'wouter';
import { COMMAND } from '../../src/commands/names.ts';
import { Badge, Bar, Blank, Card, DeployLink, Page, Search, Table, useMatcher } from '../components/basics.tsx';
import { ServiceLink } from '../components/objects.tsx';
import { USAGE_MS, useApi, v1 } from '../data/api.ts';
import { useCluster } from '../data/cluster.ts';
import { bytes, cores, count, shortImage } from '../data/format.ts';
import { serviceState } from '../data/states.ts';
import type { ServiceSummary } from '../data/types.ts';

/** Lists the published ports. One that every node has on all its addresses links to this manager's. */
export function Ports({ service }: { service: ServiceSummary }) {
  const entries = service.Ports.flatMap(({ Addresses, PublishedPort, TargetPort, Protocol, PublishMode }) => {
    const mapping = `${PublishedPort || '*'}:${TargetPort}/${Protocol}`;
    const isReachable = Protocol === 'tcp' && PublishedPort > 0 && PublishMode === 'ingress';
    const href = isReachable
      ? `${TargetPort === 443 ? 'https' : 'http'}://${location.hostname}:${PublishedPort}/`
      : undefined;
    return (
      Addresses?.map((address) => ({ text: `${address}:${mapping}`, href: undefined })) ?? [{ text: mapping, href }]
    );
  });
  return (
    <span className="names">
      {entries.map(({ text, href }) => (
        <code key={text}>
          {href ? (
            <a className="name" href={href} target="_blank" rel="noreferrer">
              {text}
            </a>
          ) : (
            text
          )}
        </code>
      ))}
    </span>
  );
}

export function StackLink({ name }: { name: string }) {
  return (
    <Link className="tag" href={`/stacks/${encodeURIComponent(name)}`}>
      {name}
    </Link>
  );
}

export function NoServices() {
  return (
    <Blank icon="services" title="No services yet" command={COMMAND.deploy}>
      Paste a Compose file, or run this command in its directory.
      <DeployLink />
    </Blank>
  );
}

export function Services() {
  const { services } = useCluster();
  const matches = useMatcher();
  return (
    <Page
      title="Services"
      about="Open a stack to see the tasks and logs of all its services."
      actions={<Search label="Filter services" />}
    >
      {services.length === 0 ? (
        <NoServices />
      ) : (
        <ServiceTable services={services.filter(({ Name, Image, Stack = '' }) => [Name, Image, Stack].some(matches))} />
      )}
    </Page>
  );
}

export function ServiceTable({ services }: { services: readonly ServiceSummary[] }) {
  const { data } = useApi(v1('GET /usage'), { everyMs: USAGE_MS });
  const samples = new Map(data?.Services.map(({ ID, Sample }) => [ID, Sample]));
  return (
    <Card title={count(services.length, 'service')}>
      <Table
        rows={services}
        empty="No services match."
        columns={{
          Service: (service) => <ServiceLink service={service} />,
          Stack: ({ Stack }) => (Stack ? <StackLink name={Stack} /> : '–'),
          State: (service) => <Badge {...serviceState(service)} />,
          Replicas: (service) => (
            <span className="gauge">
              <Bar value={service.RunningTasks} max={service.DesiredTasks} tone={serviceState(service).tone} />
              {service.RunningTasks}/{service.DesiredTasks}
            </span>
          ),
          Image: ({ Image }) => <code title={Image}>{shortImage(Image)}</code>,
          Ports: (service) => (service.Ports.length > 0 ? <Ports service={service} /> : '–'),
          Usage: ({ ID }) => {
            const sample = samples.get(ID);
            return sample ? (
              <span className="muted">
                {cores(sample.NanoCPUs)} · {bytes(sample.MemoryBytes)}
              </span>
            ) : (
              '–'
            );
          },
        }}
      />
    </Card>
  );
}
