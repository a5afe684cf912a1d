import { COMMAND, commandLine } from '../../src/commands/names.ts';
import { Action, Confirm } from '../components/action.tsx';
import {
  Badge,
  Blank,
  Card,
  Failure,
  Loading,
  Notice,
  Page,
  Search,
  Stat,
  Table,
  useMatcher,
} from '../components/basics.tsx';
import { ServiceLink } from '../components/objects.tsx';
import { RouteAddress } from '../components/traffic.tsx';
import { send, useApi, v1 } from '../data/api.ts';
import { useCluster } from '../data/cluster.ts';
import { count, dateTime, sentence } from '../data/format.ts';
import { denial } from '../data/session.ts';
import type { Tone } from '../data/states.ts';
import type { CertificateStatus, IngressStatus } from '../data/types.ts';

type Route = IngressStatus['Routes'][number];
type DnsZone = NonNullable<IngressStatus['DNSZone']>;

const REFRESH_MS = 3_000;
const MAX_NOTICES = 5;

const certificateTones: Record<CertificateStatus['State'], Tone> = {
  valid: 'good',
  issuing: 'busy',
  expiring: 'warn',
  failing: 'bad',
};
const proxyTones: Record<IngressStatus['Nodes'][number]['State'], Tone> = {
  running: 'good',
  starting: 'busy',
  failing: 'bad',
  down: 'bad',
};
const zoneNodeTones: Record<DnsZone['Nodes'][number]['State'], Tone> = {
  healthy: 'good',
  unhealthy: 'bad',
  drained: 'warn',
};

export function Ingress() {
  const { data, error } = useApi(v1('GET /ingress'), { everyMs: REFRESH_MS });
  if (data === undefined) return <Loading error={error} />;
  const isUnused = !data.Enabled && data.Routes.length === 0;
  return (
    <Page
      title="Ingress"
      about="The proxies send each HTTP request to the service that has a route for its host name."
      actions={!isUnused && <Search label="Filter routes" />}
    >
      <Failure error={error} />
      {isUnused ? (
        <Blank icon="ingress" title="The ingress is disabled" command={COMMAND.ingressEnable}>
          Enable it to serve services on domains, with automatic HTTPS.
        </Blank>
      ) : (
        <Details status={data} />
      )}
    </Page>
  );
}

function Details({ status }: { status: IngressStatus }) {
  const { Enabled, Problem, Nodes, Routes, HTTPPort, HTTPSPort, DefaultTLS, ACMEDirectory } = status;
  const { FloatingAddress, DNSZone } = status;
  const { serviceById } = useCluster();
  const matches = useMatcher();
  const rows = Routes.filter(({ Host, Service }) => [Host, Service].some(matches)).map((route) => ({
    ...route,
    ID: route.Host + route.Path,
  }));
  const certificates = certificatesOf(Routes);
  const problems = Enabled ? certificatesOf(rows).filter(({ Problem }) => Problem !== undefined) : [];
  return (
    <>
      {!Enabled && (
        <Notice tone="warn">
          <span>
            No proxy serves these routes. To start the ingress, run <code>{COMMAND.ingressEnable}</code>.
          </span>
        </Notice>
      )}
      {Problem && <Notice tone="bad">{sentence(Problem)}</Notice>}
      {[...(FloatingAddress?.Problems ?? []), ...(DNSZone?.Problems ?? [])].map((problem) => (
        <Notice key={problem} tone="bad">
          {sentence(problem)}
        </Notice>
      ))}
      {problems.slice(0, MAX_NOTICES).map((certificate) => (
        <CertificateNotice key={certificate.Host} certificate={certificate} />
      ))}
      {problems.length > MAX_NOTICES && (
        <Notice tone="warn">Filter the routes to see {count(problems.length - MAX_NOTICES, 'more problem')}.</Notice>
      )}
      <div className="stats">
        <Stat label="Proxies running" value={Nodes.filter(({ State }) => State === 'running').length} of={Nodes.length}>
          Ports {HTTPPort} and {HTTPSPort}
        </Stat>
        {FloatingAddress && (
          <Stat label="Floating address" value={FloatingAddress.Address}>
            Held by {FloatingAddress.Holders.join(' and ') || 'no node'}
          </Stat>
        )}
        <Stat label="Routes with tasks" value={Routes.filter(({ Tasks }) => Tasks > 0).length} of={Routes.length} />
        <Stat
          label="Valid certificates"
          value={certificates.filter(({ State }) => State === 'valid').length}
          of={certificates.length}
        >
          By default from {DefaultTLS === 'acme' ? URL.parse(ACMEDirectory)?.hostname : 'the internal CA'}
        </Stat>
      </div>
      <Card title="Routes" aside={count(rows.length, 'route')}>
        <Table
          rows={rows}
          empty={
            Routes.length > 0
              ? 'No routes match.'
              : 'To add a route, give a service the labels ruche.http.host and ruche.http.port.'
          }
          columns={{
            Address: (route) => <RouteAddress route={route} status={status} />,
            Service: ({ ServiceID, Service }) => {
              const service = serviceById.get(ServiceID);
              return service ? <ServiceLink service={service} /> : Service;
            },
            Port: ({ Port }) => Port,
            Tasks: ({ Tasks, Withheld, RedirectTo, Maintenance, Omitted }) => {
              if (Omitted) return <Badge tone="bad" label="Left out by a proxy" />;
              if (Withheld) return 'Served by another service';
              if (RedirectTo) return `Redirects to ${RedirectTo}`;
              if (Maintenance) return 'In maintenance';
              return Tasks > 0 ? Tasks : <Badge tone="bad" label="None ready" />;
            },
            Certificate: ({ Certificate }) =>
              Certificate ? (
                <Badge tone={certificateTones[Certificate.State]} label={sentence(Certificate.State)} />
              ) : (
                'No TLS'
              ),
            Source: ({ Certificate }) => (Certificate ? <code>{Certificate.Source}</code> : '–'),
            Expires: ({ Certificate }) => (Certificate?.ExpiresAt ? dateTime(Certificate.ExpiresAt) : '–'),
          }}
        />
      </Card>
      {DNSZone && <Zone zone={DNSZone} />}
      {Enabled && (
        <Card title="Proxies" aside={status.NodeLabel ? `Nodes with the label ${status.NodeLabel}` : 'All nodes'}>
          <Table
            rows={Nodes}
            empty="No node runs the proxy."
            columns={{
              Node: ({ Name }) => Name,
              Address: ({ Addr }) => <code>{Addr}</code>,
              State: ({ State }) => <Badge tone={proxyTones[State]} label={sentence(State)} />,
              Problem: ({ Problem, HealthProblem }) => sentence(Problem ?? HealthProblem ?? '–'),
            }}
          />
        </Card>
      )}
    </>
  );
}

function Zone({ zone: { Name, Delegation, Nodes } }: { zone: DnsZone }) {
  return (
    <Card title="DNS zone" aside={`The delegation of ${Name} is ${Delegation}`}>
      <Table
        rows={Nodes}
        empty="No node has a public address."
        columns={{
          Node: (node) => node.Name,
          'Public addresses': ({ Addresses }) => <code>{Addresses.join(', ')}</code>,
          State: ({ State }) => <Badge tone={zoneNodeTones[State]} label={sentence(State)} />,
          'Name server': ({ NameServer }) =>
            NameServer ? <Badge tone={proxyTones[NameServer]} label={sentence(NameServer)} /> : '–',
        }}
      />
    </Card>
  );
}

/** Returns one entry for each host name with TLS. */
function certificatesOf(routes: readonly Route[]) {
  const all = routes.flatMap(({ Host, Certificate }) => (Certificate ? [{ Host, ...Certificate }] : []));
  return [...new Map(all.map((certificate) => [certificate.Host, certificate])).values()];
}

function CertificateNotice({
  certificate: { Host, State, Problem, RetryAt },
}: {
  certificate: CertificateStatus & { Host: string };
}) {
  return (
    <Notice tone={State === 'valid' ? 'warn' : certificateTones[State]}>
      <span>
        <strong>{Host}:</strong> {Problem}
        {RetryAt && <div>The next attempt is at {dateTime(RetryAt)}.</div>}
      </span>
      {RetryAt && (
        <Action label="Retry" subject={Host} denied={denial.admin()}>
          <Confirm
            verb="Retry"
            command={commandLine(COMMAND.ingressRenew, Host)}
            run={() => send(v1('POST /ingress/certificates/{id}/renew', { id: Host }))}
          >
            This orders the certificate now. Each attempt counts toward the rate limits of the CA, so fix the cause
            first.
          </Confirm>
        </Action>
      )}
    </Notice>
  );
}
