import { formatList } from '../../../base/index.ts';
import {
  advise,
  chooseUserNamespace,
  containerLabelValue,
  type Explanation,
  equalCanonical,
  findHostUserOption,
  hasUserNamespace,
  nameOf,
  predatesUserNamespaces,
  type ServiceSpec,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';

/**
 * Stores in an accepted spec whether its tasks get user namespaces.
 *
 * @param origin The stored spec from which `spec` derives. If that is from before version 0.5, only the label can change how it runs.
 */
export function withUserNamespace(spec: ServiceSpec, origin?: ServiceSpec): ServiceSpec {
  const hasLabel = containerLabelValue(spec.TaskTemplate?.ContainerSpec, 'ruche.container.userns') !== undefined;
  const isOlder = origin !== undefined && predatesUserNamespaces(origin);
  if (isOlder && !hasLabel) return spec;
  return chooseUserNamespace(spec);
}

/** Warns when a service enters or leaves its user namespace, or asks for one in vain. A plan prints equal warnings once, for several services. */
export function userNamespaceWarnings(view: View, spec: ServiceSpec, before?: ServiceSpec): Explanation[] {
  const hadNamespace = before !== undefined && hasUserNamespace(before);
  if (!hasUserNamespace(spec)) {
    const cause = findHostUserOption(spec) ?? 'a spec from before version 0.5';
    if (hadNamespace) return [`tasks no longer run in user namespaces, because of ${cause}`];
    const isRequested = containerLabelValue(spec.TaskTemplate?.ContainerSpec, 'ruche.container.userns') === 'auto';
    return isRequested && !predatesUserNamespaces(spec)
      ? [`"userns_mode: auto" has no effect, because of ${cause}`]
      : [];
  }
  const warnings: Explanation[] = [];
  if (before !== undefined && !hadNamespace)
    warnings.push(
      'on the embedded engine, tasks now run in user namespaces: if they need raw sockets or create device files, a user with the privilege host-namespace:user can set "userns_mode: host"',
    );
  const keepsNodes = hadNamespace && equalCanonical(before.TaskTemplate?.Placement, spec.TaskTemplate?.Placement);
  if (keepsNodes) return warnings;
  const unable = [...view.list('node')].filter(({ Description }) => Description?.Internal?.UserNamespaceObstacle);
  if (unable.length > 0) {
    const names = formatList(unable.map((node) => nameOf('node', node)).sort());
    warnings.push(advise`tasks get no user namespaces on ${names}: run "${{ Kind: 'check-host' }}" there to see why`);
  }
  return warnings;
}
