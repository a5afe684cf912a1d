import { compareText } from '../../../base/index.ts';
import { commandOf, type DnsZoneStatus, type DomainForecast, type Risk } from '../../../contract/index.ts';
import type { Prediction } from '../../../control/index.ts';
import {
  advise,
  COMMAND,
  candidateNodes,
  isIngressNode,
  isInZone,
  type Node,
  type NodeId,
  nameOf,
  proxySettings,
  quoteCommand,
  remediesOf,
  type Service,
  servedRoutes,
} from '../../../model/index.ts';
import { dnsZoneStatus, floatingReportOf, serviceStatus } from '../../../status/index.ts';
import { servicesFor, type View } from '../../../store/index.ts';

type Verdict = Omit<DomainForecast, 'Host'>;

const severity: Readonly<Record<Verdict['Outcome'], number>> = { reachable: 0, depends: 1, unreachable: 2 };

const INGRESS_ADVICE = advise`Run a working proxy on several nodes. See "${{ Kind: 'inspect-ingress' }}".`;
const INGRESS_FIX = { Fix: INGRESS_ADVICE.text, ...remediesOf(INGRESS_ADVICE) };

const ZONE_FIX = `Delegate the zone to three name servers. See "${COMMAND.ingressEnable} --dns-servers".`;

/** Predicts whether clients still reach the host names of the routes. It keeps no reference to the store. */
export class DomainAnalysis {
  readonly #routes: ReadonlyArray<{ readonly service: Service; readonly hosts: string[]; readonly running: number }>;
  readonly #address: string | undefined;
  readonly #zone: DnsZoneStatus | undefined;
  /** The nodes through which clients can enter now. With a floating address, those are the ones that can hold it. */
  readonly #entries: readonly NodeId[];

  /** @param visible The part of `view` that the user may see. Only its host names are covered. */
  constructor(view: View, visible: View) {
    const spec = view.cluster()?.Spec;
    const address = proxySettings(spec)?.FloatingAddress;
    const nodes =
      address === undefined
        ? [...view.list('node')].filter((node) => isIngressNode(spec, node))
        : candidateNodes(spec, view.list('node')).filter((node) => canHold(node, address));
    this.#address = address;
    this.#zone = dnsZoneStatus(view);
    this.#entries = nodes.filter(runsProxy).map(({ ID }) => ID);
    this.#routes = servicesFor(visible, 'drains').flatMap((service) => {
      const hosts = servedRoutes(service).flatMap(({ Hosts }) => Hosts);
      return hosts.length === 0 ? [] : { service, hosts, running: serviceStatus(view, service).RunningTasks };
    });
  }

  /** Returns one entry for each host name. A drain has no effect on the way in, because a drained node keeps its proxy. */
  predict(lost: readonly NodeId[], { services }: Pick<Prediction, 'services'>): DomainForecast[] {
    const replicasAfter = new Map(services.map(({ service, after }) => [service.ID, after]));
    const forecasts = this.#routes.flatMap(({ service, hosts, running }) => {
      const isDown = (replicasAfter.get(service.ID) ?? running) === 0;
      const withoutTasks: Verdict = { Outcome: 'unreachable', Reason: `no task of ${nameOf('service', service)} runs` };
      return hosts.map((Host) => ({ Host, ...(isDown ? withoutTasks : this.#hostVerdict(Host, lost)) }));
    });
    return worstPerHost(forecasts);
  }

  /** Returns a risk if the lost nodes are the only way in. Services that go down have their own risks. */
  risks(lost: readonly NodeId[]): Risk[] {
    const { Outcome, Reason } = this.#ingressVerdict(lost);
    if (this.#routes.length === 0 || this.#entries.length === 0) return [];
    if (Outcome === 'unreachable')
      return [{ Kind: 'ingress', Critical: true, Message: `no domain is reachable: ${Reason}`, ...INGRESS_FIX }];
    const zone = this.#zone;
    // A zone that does not work yet is a problem of the status, and not of this failure.
    if (zone === undefined || zoneVerdict(zone, []).Outcome === 'unreachable') return [];
    const after = zoneVerdict(zone, lost);
    if (after.Outcome !== 'unreachable') return [];
    return [
      { Kind: 'ingress', Critical: true, Message: `no name in the zone resolves: ${after.Reason}`, Fix: ZONE_FIX },
    ];
  }

  #hostVerdict(host: string, lost: readonly NodeId[]): Verdict {
    const [zone, ingress] = [this.#zone, this.#ingressVerdict(lost)];
    if (zone === undefined) return ingress;
    const inZone = zoneVerdict(zone, lost);
    if (isInZone(host, zone.Name)) return inZone;
    if (ingress.Outcome !== 'depends') return ingress;
    if (inZone.Outcome !== 'reachable') return { Outcome: 'depends', Reason: inZone.Reason };
    return { Outcome: 'reachable', Reason: `if its DNS record is an alias of ${zone.Name}` };
  }

  #ingressVerdict(lost: readonly NodeId[]): Verdict {
    const remaining = this.#entries.filter((id) => !lost.includes(id)).length;
    if (this.#address !== undefined)
      return remaining === 0
        ? { Outcome: 'unreachable', Reason: `no remaining node can hold the floating address ${this.#address}` }
        : { Outcome: 'reachable', Reason: `at the floating address ${this.#address}, if DNS points there` };
    if (remaining === 0) return { Outcome: 'unreachable', Reason: 'no remaining node runs the HTTP proxy' };
    if (remaining === this.#entries.length) return { Outcome: 'reachable', Reason: 'no ingress node is lost' };
    return {
      Outcome: 'depends',
      Reason: `a load balancer must lead clients to another node; without one, run: ${commandOf({ Kind: 'enable-zone' })}`,
    };
  }
}

/** Returns the verdict for the names in a zone. */
function zoneVerdict({ Name, Delegation, Nodes }: DnsZoneStatus, lost: readonly string[]): Verdict {
  if (Delegation === 'missing') return { Outcome: 'unreachable', Reason: `${Name} is not delegated yet` };
  const remaining = Nodes.filter(({ ID }) => !lost.includes(ID));
  if (!remaining.some(({ NameServer, Delegated }) => NameServer === 'running' && Delegated))
    return { Outcome: 'unreachable', Reason: `no remaining node is a name server of ${Name}` };
  if (remaining.every(({ State }) => State === 'unhealthy'))
    return { Outcome: 'unreachable', Reason: `no remaining node in ${Name} has a healthy proxy` };
  if (Delegation === 'correct') return { Outcome: 'reachable', Reason: `${Name} leads to the remaining proxies` };
  return {
    Outcome: 'depends',
    Reason: `the delegation of ${Name} is ${Delegation}: see ${quoteCommand({ Kind: 'inspect-ingress' })}`,
  };
}

/** Keeps the worst forecast of each host name, and sorts them by name. */
export function worstPerHost(forecasts: readonly DomainForecast[]): DomainForecast[] {
  const worstLast = forecasts.toSorted((a, b) => severity[a.Outcome] - severity[b.Outcome]);
  const byHost = new Map(worstLast.map((forecast) => [forecast.Host, forecast]));
  return [...byHost.values()].sort((a, b) => compareText(a.Host, b.Host));
}

function runsProxy({ Status, Description }: Node): boolean {
  return Status.State === 'ready' && (Description?.Internal?.Proxy?.Ports.length ?? 0) > 0;
}

function canHold(node: Node, address: string): boolean {
  const report = floatingReportOf(node, address);
  return report !== undefined && report.Problem === undefined;
}
