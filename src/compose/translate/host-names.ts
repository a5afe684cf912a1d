/** Finds the host names in the settings of a service that its tasks cannot resolve. */
import { isPredefinedNetwork, taskNetworks } from '../../model/index.ts';
import { cut } from '../records.ts';
import type { Place } from './context.ts';
import type { StackService } from './stack.ts';

/** A variable whose whole value can be a host name. */
const HOST_VARIABLE = /(HOST|HOSTNAME|SERVER|ADDR|ADDRESS)$/i;
/** The names under which a proxy serves the service, and references to images, which look like `host:port`. */
const OTHER_VARIABLE = /^(VIRTUAL|LETSENCRYPT)_HOST$|(^|_)(IMAGE|IMG)$/i;
/** Matches `scheme://user@host` and `host:port`. */
const ADDRESS = /:\/\/(?:[^\s/@]{0,256}@)?([\w.-]+)|(?:^|[\s,=])([\w.-]+):\d{2,5}(?=$|[\s,/])/g;
const DESKTOP_HOST = 'host.docker.internal';

/** Adds a warning for each such name. It is not an error, because the program may not use the setting. */
export function checkHostNames(services: readonly StackService[], list: Place): void {
  const byName = new Map(services.flatMap((service) => namesOf(service).map((name) => [name, service] as const)));
  for (const client of services) {
    for (const [host, place] of mentionedHosts(client, list.key(client.key))) {
      const advice = adviceFor(client, host, byName, list.translation.model.name);
      if (advice === undefined) continue;
      place.spend('values', services.length);
      if (!canResolve(client, host, services)) place.warn(`The service cannot resolve ${host}. ${advice}`);
    }
  }
}

function namesOf({ key, spec }: StackService): string[] {
  return [key, ...taskNetworks(spec).flatMap(({ Aliases = [] }) => Aliases)];
}

function mentionedHosts({ spec }: StackService, place: Place): ReadonlyMap<string, Place> {
  const { Env = [], Command = [], Args = [], Healthcheck } = spec.TaskTemplate?.ContainerSpec ?? {};
  const hosts = new Map<string, Place>();
  const scan = (text: string, at: Place) => {
    for (const [, inUrl, withPort = ''] of text.matchAll(ADDRESS)) hosts.set(inUrl ?? withPort, at);
  };
  for (const [name, value = ''] of Env.map((entry) => cut(entry, '='))) {
    const at = place.key('environment', name);
    // Services often share an `env_file`, and each uses only a part of it.
    if (at.written === undefined || OTHER_VARIABLE.test(name)) continue;
    if (HOST_VARIABLE.test(name)) hosts.set(value, at);
    scan(value, at);
  }
  scan([...Command, ...Args].join(' '), place.key('command'));
  scan(Healthcheck?.Test?.join(' ') ?? '', place.key('healthcheck'));
  return hosts;
}

/** Returns `undefined` for a name that may exist outside the project. */
function adviceFor(
  { spec }: StackService,
  host: string,
  services: ReadonlyMap<string, StackService>,
  project: string,
): string | undefined {
  if (host === DESKTOP_HOST) return `To reach its node, add extra_hosts: ["${DESKTOP_HOST}:host-gateway"].`;
  const owner = services.get(host);
  if (owner !== undefined && taskNetworks(spec).some(({ Target }) => Target === 'host'))
    return `On the host's network, use 127.0.0.1 and a port that ${owner.key} publishes there.`;
  if (owner !== undefined) return `It needs a network of the project on which ${owner.key} has that name.`;
  const key = host.startsWith(project) ? /^[-_](.+)[-_]\d+$/.exec(host.slice(project.length))?.[1] : undefined;
  return key !== undefined && services.has(key) ? `Only Compose gives a container that name. Use ${key}.` : undefined;
}

function canResolve({ spec }: StackService, host: string, services: readonly StackService[]): boolean {
  const { Hosts = [], Hostname } = spec.TaskTemplate?.ContainerSpec ?? {};
  if (Hostname === host || Hosts.some((entry) => entry.split(' ').includes(host))) return true;
  const networks = new Set(
    taskNetworks(spec).flatMap(({ Target = '' }) => (isPredefinedNetwork(Target) ? [] : Target)),
  );
  return services.some((other) => {
    const isHostname = other.spec.TaskTemplate?.ContainerSpec?.Hostname === host;
    const shared = taskNetworks(other.spec).filter(({ Target = '' }) => networks.has(Target));
    return shared.some(({ Aliases = [] }) => isHostname || Aliases.includes(host));
  });
}
