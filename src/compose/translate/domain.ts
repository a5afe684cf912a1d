/** Translates the key `domain` of `x-ruche` to the labels of routes. See docs/design/ingress.md#tls-passthrough. */
import {
  checkLabels,
  guardsOf,
  httpRoutes,
  isPassthrough,
  labelInGroup,
  OFF,
  ROUTE_GUARDS,
} from '../../model/index.ts';
import type { ComposeModel, ComposeService } from '../load/schema.ts';
import { mapValues, own } from '../records.ts';
import { failureOf, type Place, type Translation } from './context.ts';
import { type ComposePort, singleAddress } from './port-address.ts';

type Labels = Readonly<Record<string, string>>;

const HTTP_PORT = '80';
const HTTPS_PORT = '443';

/** The group of the domain's route in a service whose labels without a group define another route. */
const OWN_GROUP = 'domain';
/** The group of the route for plain HTTP beside a passthrough route. */
const PLAIN_GROUP = 'domain-http';

/** The labels of a passthrough route that also apply to the plain HTTP of its domain. */
const SHARED_LABELS = [...Object.keys(ROUTE_GUARDS), 'ruche.http.wait'];

/** A port of the project that the domain takes over. */
interface WebPort {
  /** The key of the service. */
  readonly key: string;
  readonly index: number;
  readonly port: ComposePort;
}

const protocolOf = ({ protocol }: ComposePort) => protocol.toLowerCase();
const isQuic = (port: ComposePort) => port.published === HTTPS_PORT && protocolOf(port) === 'udp';

function findWebPorts({ services }: ComposeModel, published: string): WebPort[] {
  return Object.entries(services).flatMap(([key, { ports = [] }]) =>
    ports.flatMap((port, index) =>
      port.published === published && protocolOf(port) === 'tcp' ? { key, index, port } : [],
    ),
  );
}

/** Whether the ingress serves a port for the project, so that the service must not publish it. */
export function isServedByDomain(model: ComposeModel, port: ComposePort): boolean {
  if (model['x-ruche']?.domain === undefined) return false;
  return isQuic(port) || (protocolOf(port) === 'tcp' && [HTTP_PORT, HTTPS_PORT].includes(port.published ?? ''));
}

/** Returns the model in which the services that publish port 80 or 443 have the routes of the domain. */
export function withDomainRoutes(model: ComposeModel): ComposeModel {
  const hosts = model['x-ruche']?.domain?.join(',');
  if (hosts === undefined || findHostProblem(hosts) !== undefined) return model;
  // `reportDomain` refuses a port on one address, but a preview only leaves it out.
  const isPublic = ({ port }: WebPort) => singleAddress(port) === undefined;
  const http = findWebPorts(model, HTTP_PORT).find(isPublic);
  const https = findWebPorts(model, HTTPS_PORT).find(isPublic);
  const main = https ?? http;
  if (main === undefined) return model;

  const written = own(model.services, main.key)?.deploy?.labels ?? {};
  const group = own(written, 'ruche.http.host') === undefined ? undefined : OWN_GROUP;
  const routeTo = ({ port }: WebPort) => ({ 'ruche.http.host': hosts, 'ruche.http.port': String(port.target) });
  const mainRoute = inGroup(group, { ...routeTo(main), ...(https && { 'ruche.http.tls': 'passthrough' }) });
  const shared = SHARED_LABELS.flatMap((name) => {
    const value = own(written, labelInGroup(name, group));
    return value === undefined ? [] : [[name, value] as const];
  });
  const plainRoute =
    https && http && inGroup(PLAIN_GROUP, { ...Object.fromEntries(shared), ...routeTo(http), 'ruche.http.tls': 'off' });

  const services = mapValues(model.services, (service, key) =>
    withLabels(service, { ...(key === main.key && mainRoute), ...(key === http?.key && plainRoute) }),
  );
  return { ...model, services };
}

function inGroup(group: string | undefined, labels: Labels): Labels {
  return Object.fromEntries(Object.entries(labels).map(([name, value]) => [labelInGroup(name, group), value]));
}

/** The labels of the file take precedence. */
function withLabels(service: ComposeService, labels: Labels): ComposeService {
  if (Object.keys(labels).length === 0) return service;
  return { ...service, deploy: { ...service.deploy, labels: { ...labels, ...service.deploy?.labels } } };
}

function findHostProblem(hosts: string): string | undefined {
  const label = 'ruche.http.host';
  return failureOf(() => checkLabels({ [label]: hosts }, 'service'))?.replace(`label ${label}`, 'this');
}

/** Reports what the domain does with the project's ports, or why it cannot have them. The model must have its routes. */
export function reportDomain({ model, root }: Translation): void {
  const hosts = model['x-ruche']?.domain?.join(',');
  if (hosts === undefined) return;
  const place = root.key('x-ruche', 'domain');
  const problem = findHostProblem(hosts);
  if (problem !== undefined) {
    place.reject('invalid', problem);
    return;
  }
  const [http, https] = [findWebPorts(model, HTTP_PORT), findWebPorts(model, HTTPS_PORT)];
  if (http.length + https.length === 0)
    place.reject(
      'invalid',
      'no enabled service publishes port 80 or 443; publish the web server on port 80, as in "80:3000"',
    );
  const placeOf = ({ key, index }: Pick<WebPort, 'key' | 'index'>) => root.key('services', key, 'ports', index);
  for (const ports of [http, https]) checkWebPorts(ports, model, placeOf);
  for (const each of [...http, ...https]) {
    const bypass = describeBypass(own(model.services, each.key)?.deploy?.labels ?? {}, hosts, each.port);
    if (bypass !== undefined) placeOf(each).reject('refused', bypass);
  }

  const [main] = [...https, ...http];
  const effect =
    https.length > 0 ? 'passes TLS to this port unopened' : "serves this port over HTTPS, with Ruche's certificate,";
  if (main !== undefined) placeOf(main).note(`The ingress ${effect} for ${hosts}.`);
  for (const [key, { ports = [] }] of Object.entries(model.services)) {
    const index = ports.findIndex(isQuic);
    if (index !== -1)
      placeOf({ key, index }).notice(
        'The ingress cannot share UDP port 443, so this is left out. Browsers use TCP instead.',
      );
  }
}

/** A published port must not bypass the guard of a route, and neither must the domain that takes its place. */
function describeBypass(labels: Labels, hosts: string, { target }: ComposePort): string | undefined {
  const routes = httpRoutes(labels).filter(({ Port }) => Port === target);
  const ofDomain = routes.filter(
    ({ Name }) => own(labels, labelInGroup('ruche.http.host', Name || undefined)) === hosts,
  );
  for (const open of ofDomain.filter(({ Name }) => ['', OWN_GROUP, PLAIN_GROUP].includes(Name))) {
    const labelOf = (guard: string) => labelInGroup(guard, open.Name || undefined);
    // A route that has all names of the domain guards its path there too.
    const elsewhere = routes.filter(({ Hosts }) => open.Hosts.some((host) => !Hosts.includes(host)));
    for (const guarded of elsewhere) {
      const guard = guardsOf(guarded).find((each) => own(labels, labelOf(each)) === undefined);
      if (guard !== undefined)
        return `the domain would serve the pages of ${guarded.Hosts[0]} without their ${ROUTE_GUARDS[guard]}; guard it too with the label ${labelOf(guard)}, or set that label to "${OFF}"`;
    }
  }
  return undefined;
}

/** @param ports The entries for one published port. A file may have one for IPv4 and one for IPv6. */
function checkWebPorts(ports: readonly WebPort[], model: ComposeModel, placeOf: (port: WebPort) => Place): void {
  const [first] = ports;
  for (const each of ports) {
    const { key, port } = each;
    const address = singleAddress(port);
    const { network_mode, deploy } = own(model.services, key) ?? {};
    if (address !== undefined)
      placeOf(each).reject(
        'refused',
        `the domain would serve this port to everyone, and not only on ${address}; remove the address, or publish another port`,
      );
    else if (first !== undefined && (first.key !== key || first.port.target !== port.target))
      placeOf(each).reject('invalid', `the service ${first.key} also publishes port ${port.published}`);
    else if (network_mode === 'host')
      placeOf(each).reject(
        'unsupported',
        "a service on the node's network cannot share this port; remove network_mode",
      );
    else if (port.published === HTTPS_PORT && !httpRoutes(deploy?.labels).some(isPassthrough))
      placeOf(each).reject(
        'invalid',
        'the service gets TLS unopened on this port; remove the label ruche.http.tls, or this port',
      );
  }
}
