import { useState } from 'react';
import { useLocation } from 'wouter';
import { COMMAND, commandLine } from '../../src/commands/names.ts';
import { Action, Confirm } from '../components/action.tsx';
import {
  Bar,
  Card,
  Loading,
  Meter,
  NameLink,
  NotFound,
  Notice,
  Page,
  Search,
  Stat,
  Table,
  useMatcher,
} from '../components/basics.tsx';
import { Checkbox, Field, labelFlags, useNaming } from '../components/fields.tsx';
import { Icon } from '../components/icon.tsx';
import { ServiceLink, UsedBy } from '../components/objects.tsx';
import { post, remove, useApi } from '../data/api.ts';
import { useCluster } from '../data/cluster.ts';
import { count, number, quote, sentence } from '../data/format.ts';
import { denial } from '../data/session.ts';
import { useSpecs } from '../data/specs.ts';
import { serviceColor } from '../data/states.ts';
import type { NamedSummary, Service, ServiceSummary } from '../data/types.ts';
import { StackLink } from './services.tsx';

/** The parts of Docker's verbose description of a network that these pages use. */
interface NetworkDetails {
  readonly Driver: string;
  readonly Ingress: boolean;
  readonly Internal: boolean;
  readonly Attachable: boolean;
  readonly Peers?: readonly unknown[];
  readonly Status: {
    readonly IPAM: { readonly Subnets: Readonly<Record<string, { IPsInUse: number; DynamicIPsAvailable: number }>> };
    readonly Encrypted?: boolean;
    readonly Waiting?: string;
    readonly Overlaps?: readonly string[];
  };
}

const MAX_DIAGRAM_ROWS = 10;
const MAX_DIAGRAM_PORTS = 2;
const NEARLY_FULL = 0.9;

const useDetails = (id: string, everyMs = 30_000) =>
  useApi<NetworkDetails>(`/networks/${id}?verbose=true`, { everyMs });
const subnetsOf = ({ Status }: NetworkDetails) =>
  Object.entries(Status.IPAM.Subnets).map(([subnet, { IPsInUse, DynamicIPsAvailable }]) => ({
    subnet,
    used: IPsInUse,
    size: IPsInUse + DynamicIPsAvailable,
  }));
const attachmentOf = (id: string, { Spec }: Service) =>
  (Spec.TaskTemplate?.Networks?.length ? Spec.TaskTemplate.Networks : Spec.Networks)?.find(
    ({ Target }) => Target === id,
  );
const addressOf = (id: string, { Endpoint }: Service) =>
  Endpoint?.VirtualIPs?.find(({ NetworkID }) => NetworkID === id)?.Addr?.split('/')[0];
/** A service that publishes a port has an address on the ingress network, although its spec does not name that network. */
const isAttached = (id: string, service: Service) => Boolean(attachmentOf(id, service) ?? addressOf(id, service));

export function Networks() {
  const { data: services, error } = useSpecs();
  const matches = useMatcher();
  const rows = useCluster().named.network.filter(({ Name, Stack = '' }) => [Name, Stack].some(matches));
  return (
    <Page
      title="Networks"
      about="Services on the same network reach each other by name."
      actions={
        <>
          <Search label="Filter networks" />
          <Action label="Create a network" subject="" kind="primary" denied={denial.create()}>
            <CreateNetwork />
          </Action>
        </>
      }
    >
      <Card title={count(rows.length, 'network')}>
        {services === undefined ? (
          <Loading error={error} />
        ) : (
          <Table
            rows={rows}
            empty="No networks match."
            columns={{
              Name: ({ Name }) => <NameLink kind="network" name={Name} />,
              Stack: ({ Stack }) => (Stack ? <StackLink name={Stack} /> : '–'),
              Subnet: ({ ID }) => <Subnets id={ID} show="range" />,
              Addresses: ({ ID }) => <Subnets id={ID} show="usage" />,
              'Used by': ({ ID }) => (
                <UsedBy otherwise="No services" services={services.filter((service) => isAttached(ID, service))} />
              ),
            }}
          />
        )}
      </Card>
    </Page>
  );
}

function Subnets({ id, show }: { id: string; show: 'range' | 'usage' }) {
  const { data, error } = useDetails(id);
  if (data === undefined) return <span className="muted">{error?.message ?? '…'}</span>;
  return subnetsOf(data).map(({ subnet, used, size }) =>
    show === 'range' ? (
      <div key={subnet}>
        <code>{subnet}</code>
      </div>
    ) : (
      <span key={subnet} className="gauge">
        <Bar value={used} max={size} tone={used > NEARLY_FULL * size ? 'bad' : 'good'} />
        {number(used)} of {number(size)}
      </span>
    ),
  );
}

function CreateNetwork() {
  const { Name, Labels, fields } = useNaming();
  const [Subnet, setSubnet] = useState('');
  const [isEncrypted, setEncrypted] = useState(false);
  const [Internal, setInternal] = useState(false);
  const [Attachable, setAttachable] = useState(false);
  const flags = [
    Subnet && `--subnet ${quote(Subnet)}`,
    isEncrypted && '--opt encrypted',
    Internal && '--internal',
    Attachable && '--attachable',
    ...labelFlags(Labels),
  ];
  const spec = {
    Name,
    Labels,
    Driver: 'overlay',
    Internal,
    Attachable,
    ...(isEncrypted && { Options: { encrypted: '' } }),
    ...(Subnet && { IPAM: { Config: [{ Subnet }] } }),
  };
  const run = async () => {
    const { Warning } = await post<{ Warning?: string }>('/networks/create', spec);
    return { Warnings: Warning ? [Warning] : [] };
  };
  return (
    <Confirm
      verb="Create"
      command={[`${COMMAND.dockerNetworkCreate} -d overlay`, ...flags.filter(Boolean), quote(Name || 'NAME')].join(' ')}
      run={run}
    >
      {fields}
      <Field label="Subnet" placeholder="Automatic" value={Subnet} onChange={setSubnet} />
      <div className="field">
        <Checkbox label="Encrypt the traffic between nodes" checked={isEncrypted} onChange={setEncrypted} />
        <Checkbox label="Provide no access to outside networks" checked={Internal} onChange={setInternal} />
        <Checkbox label="Let standalone containers attach" checked={Attachable} onChange={setAttachable} />
      </div>
    </Confirm>
  );
}

export function NetworkPage({ name }: { name: string }) {
  const found = useCluster().named.network.find(({ Name }) => Name === name);
  return found ? <Network summary={found} /> : <NotFound what="network" />;
}

function Network({ summary: { ID, Name, Stack } }: { summary: NamedSummary }) {
  const [, navigate] = useLocation();
  const { serviceById, named } = useCluster();
  const specs = useSpecs();
  const { data, error } = useDetails(ID, 5_000);
  if (!data || !specs.data) return <Loading error={error ?? specs.error} />;
  const rows = specs.data.flatMap((details) => {
    const service = serviceById.get(details.ID);
    return service && isAttached(ID, details) ? [{ ...service, details }] : [];
  });
  const { Driver, Ingress, Internal, Attachable, Peers = [], Status } = data;
  const options = [
    Ingress && 'ingress',
    Status.Encrypted && 'encrypted',
    Internal && 'internal',
    Attachable && 'attachable',
  ];
  return (
    <Page
      title={Name}
      about={
        <>
          {sentence(Driver)} network{' '}
          {Stack && (
            <>
              in <StackLink name={Stack} />
            </>
          )}
        </>
      }
      actions={
        <Action
          label="Remove"
          subject={Name}
          denied={denial.operate(Stack) ?? (rows.length > 0 ? 'A service still uses it.' : undefined)}
        >
          <Confirm
            verb="Remove"
            isDestructive
            command={commandLine(COMMAND.dockerNetworkRm, Name)}
            run={() => remove(`/networks/${ID}`).then(() => navigate('/networks'))}
          >
            This deletes the network.{' '}
            {Ingress &&
              'Services cannot publish ports through the routing mesh until you create another ingress network.'}
          </Confirm>
        </Action>
      }
    >
      {[Status.Waiting ?? [], Status.Overlaps ?? []].flat().map((text) => (
        <Notice key={text} tone="warn">
          {sentence(text)}
        </Notice>
      ))}
      <div className="columns">
        <div className="card stat">
          <span className="muted">Addresses in use</span>
          {subnetsOf(data).map(({ subnet, used, size }) => (
            <Meter key={subnet} label={subnet} value={used} max={size} format={number} />
          ))}
        </div>
        <div className="stats facts">
          <Stat label="Present on" value={count(Peers.length, 'node')} />
          <Stat label="Options" value={sentence(options.filter(Boolean).join(', ') || 'none')} />
        </div>
      </div>
      {rows.length > 0 && <Diagram name={Name} services={rows} />}
      <Card title="Used by" aside={count(rows.length, 'service')}>
        <Table
          rows={rows}
          empty="No service uses this network."
          columns={{
            Service: (service) => <ServiceLink service={service} />,
            'Virtual IP': ({ details }) => <code>{addressOf(ID, details) ?? '–'}</code>,
            Aliases: ({ details }) => <code>{attachmentOf(ID, details)?.Aliases?.join(', ') || '–'}</code>,
            'Other networks': ({ details }) => {
              const others = named.network.filter((other) => other.ID !== ID && isAttached(other.ID, details));
              return others.length === 0 ? (
                '–'
              ) : (
                <span className="names">
                  {others.map((other) => (
                    <NameLink key={other.ID} kind="network" name={other.Name} />
                  ))}
                </span>
              );
            },
          }}
        />
      </Card>
    </Page>
  );
}

/** Draws the path from the published ports through the services to the network. All rows have the same height. */
function Diagram({ name, services }: { name: string; services: readonly ServiceSummary[] }) {
  const cluster = useCluster();
  const visible = services.toSorted((a, b) => b.Ports.length - a.Ports.length).slice(0, MAX_DIAGRAM_ROWS);
  const middle = visible.length / 2;
  return (
    <Card
      title="Published ports and services"
      aside={visible.length < services.length && `${visible.length} of ${count(services.length, 'service')}`}
    >
      <figure className="diagram" aria-label={`The services on ${name}`}>
        <ul>
          {visible.map((service) => (
            <li key={service.ID}>
              <span className="ports">
                {service.Ports.length > 0 && (
                  <code>
                    {service.Ports.slice(0, MAX_DIAGRAM_PORTS)
                      .map((port) => `${port.PublishedPort || '*'}:${port.TargetPort}/${port.Protocol}`)
                      .join('\n')}
                    {service.Ports.length > MAX_DIAGRAM_PORTS && ` +${service.Ports.length - MAX_DIAGRAM_PORTS}`}
                  </code>
                )}
              </span>
              <span className="member">
                <ServiceLink service={service} />
                <small>
                  {service.RunningTasks}/{service.DesiredTasks}
                </small>
              </span>
            </li>
          ))}
        </ul>
        <div className="wires">
          <svg viewBox={`0 0 2 ${visible.length}`} preserveAspectRatio="none" aria-hidden="true">
            {visible.map(({ ID }, at) => (
              <path
                key={ID}
                d={`M0 ${at + 0.5}C1 ${at + 0.5} 1 ${middle} 2 ${middle}`}
                stroke={serviceColor(cluster, ID)}
              />
            ))}
          </svg>
        </div>
        <figcaption>
          <span className="hexagon warn">
            <Icon name="network" />
          </span>
          <strong>{name}</strong>
        </figcaption>
      </figure>
    </Card>
  );
}
