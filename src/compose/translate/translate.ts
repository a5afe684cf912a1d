import { compareText } from '../../base/index.ts';
import { isApiSocket, nameKey } from '../../model/index.ts';
import { type Location, problemError } from '../diagnostics.ts';
import type { ProjectFiles } from '../files.ts';
import { dependencyOrder } from '../load/consistency.ts';
import type { Project } from '../load/project.ts';
import { own } from '../records.ts';
import { type PathOptions, type Place, Translation } from './context.ts';
import { reportDomain, withDomainRoutes } from './domain.ts';
import { checkNameServers } from './fixed-addresses.ts';
import { checkHostNames } from './host-names.ts';
import { isLocalVolume } from './mounts.ts';
import { serviceNameOf } from './names.ts';
import { collectLinkAliases, translateNetworks } from './networks.ts';
import { Payloads } from './payloads.ts';
import { translateProtection } from './protection.ts';
import { RelativeMounts } from './relative-mounts.ts';
import { type TranslatedService, translateService } from './service.ts';
import { keepSharersTogether } from './shared-volumes.ts';
import type { Stack, StackService, StackVolume } from './stack.ts';

/**
 * Translates a project to the objects of a cluster. A version 3 file gives the specs that `docker stack deploy` sends,
 * except for the differences that docs/reference/compose.md lists.
 *
 * @param files Provides the content of secrets, configs and relative bind mounts.
 * @param existingVolumes The names of the volumes that the cluster has. They matter only for relative bind mounts.
 * @throws `compose-rejected` with all problems that were found. Errors of `files` pass through.
 */
export function translateProject(
  project: Project,
  files: ProjectFiles,
  existingVolumes: ReadonlySet<string> = new Set(),
  paths: PathOptions = {},
): Stack {
  const { source } = project;
  const model = withDomainRoutes(project.model);
  const translation = new Translation({ ...project, model }, files, paths);
  reportDomain(translation);
  const list = translation.root.key('services');
  const awaited = Object.values(model.services)
    .flatMap((service) => Object.entries(service.depends_on ?? {}))
    .filter(([, { condition }]) => condition === 'service_completed_successfully')
    .map(([key]) => key);
  const payloads = new Payloads(translation);
  const relativeMounts = new RelativeMounts(translation, payloads, existingVolumes);
  const surroundings = {
    payloads,
    relativeMounts,
    linkAliases: collectLinkAliases(translation),
    awaited: new Set(awaited),
    hasSocketUser: Object.values(model.services).some(({ volumes = [] }) =>
      volumes.some(({ source = '' }) => isApiSocket(source)),
    ),
  };
  const translated = dependencyOrder(model, source).flatMap((key) => {
    const service = own(model.services, key);
    return service === undefined ? [] : translateService(key, service, surroundings, list.key(key));
  });
  const volumes = collectVolumes(translated);
  const services = keepSharersTogether(
    translated.map(({ service }) => service),
    volumes,
    list,
  );
  if (services.length === 0) list.reject('invalid', 'no service is enabled; add --profile');
  checkConflicts(services, list);
  checkHostNames(services, list);
  checkNameServers(translation);
  const networks = translateNetworks(translation);
  const protection = translateProtection(translation);
  if (translation.problems.length > 0) throw problemError(translation.problems.toSorted(byLocation));
  const unselected = project.disabledServices.map((key) => serviceNameOf(model.name, key));
  return {
    name: model.name,
    ...(unselected.length > 0 && { unselected }),
    ...(protection && { protection }),
    ...(translation.model['x-ruche']?.rehearse && { rehearses: true }),
    services,
    networks,
    volumes,
    secrets: payloads.list('secret'),
    configs: payloads.list('config'),
    notes: [...project.notes, ...translation.notes].sort(byLocation),
  };
}

function byLocation(a: Location, b: Location): number {
  return compareText(a.file, b.file) || a.line - b.line;
}

/** Finds the services that the cluster would accept one at a time, but not together. */
function checkConflicts(services: readonly StackService[], list: Place): void {
  const keysByName = new Map<string, string>();
  const claims = new Map<string, { readonly key: string; readonly isIngress: boolean }>();
  for (const { key, spec } of services) {
    const namesake = keysByName.get(nameKey(key));
    if (namesake !== undefined) list.key(key).reject('invalid', `this name differs from ${namesake} only in case`);
    keysByName.set(nameKey(key), key);
    for (const { PublishedPort, Protocol, PublishMode } of spec.EndpointSpec?.Ports ?? []) {
      if (PublishedPort === undefined) continue;
      const port = `${PublishedPort}/${Protocol}`;
      const isIngress = PublishMode === 'ingress';
      const earlier = claims.get(port) ?? { key, isIngress };
      claims.set(port, earlier);
      if (earlier.key === key || !(isIngress || earlier.isIngress)) continue;
      list.key(key, 'ports').reject('invalid', `the service ${earlier.key} also publishes port ${port}`);
      break;
    }
  }
}

function collectVolumes(translated: readonly TranslatedService[]): StackVolume[] {
  const uses = translated.flatMap(({ service, mounts }) =>
    mounts.flatMap(({ volumeKind: kind, mount, place }) => (kind ? { service, kind, mount, place } : [])),
  );
  const volumes: StackVolume[] = [];
  for (const [name, group] of Map.groupBy(uses, ({ mount }) => mount.Source ?? '')) {
    const last = group.at(-1);
    if (last === undefined) continue;
    const keys = [...new Set(group.map(({ service }) => service.key))].sort();
    const isLocal = isLocalVolume(last.mount);
    volumes.push({ kind: last.kind, name, isLocal, services: keys });
  }
  return volumes.sort((a, b) => compareText(a.name, b.name));
}
