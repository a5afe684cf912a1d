import { formatList } from '../../../base/index.ts';
import {
  chooseUserNamespace,
  containerLabelValue,
  findHostUserOption,
  hasFeatureLevel,
  hasUserNamespace,
  LEVEL_0_5,
  nameOf,
  type ServiceSpec,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';

/**
 * Stores in an accepted spec whether its tasks get user namespaces.
 *
 * @param origin The stored spec from which `spec` derives. If that is from before version 0.5, only the label can change how it runs.
 */
export function withUserNamespace(view: View, spec: ServiceSpec, origin?: ServiceSpec): ServiceSpec {
  const hasLabel = containerLabelValue(spec.TaskTemplate?.ContainerSpec, 'ruche.container.userns') !== undefined;
  const isOlder = origin !== undefined && origin.TaskTemplate?.ContainerSpec?.UserNamespace === undefined;
  if (!hasFeatureLevel(view, LEVEL_0_5) || (isOlder && !hasLabel)) return spec;
  return chooseUserNamespace(spec);
}

/** Warns when a service enters or leaves its user namespace, and about the nodes that cannot provide one. */
export function userNamespaceWarnings(view: View, spec: ServiceSpec, before?: ServiceSpec): string[] {
  const hadNamespace = before !== undefined && hasUserNamespace(before);
  if (hasUserNamespace(spec) === hadNamespace) return [];
  if (hadNamespace) {
    const cause = findHostUserOption(spec) ?? 'a spec from before version 0.5';
    return [`its tasks no longer run in user namespaces, because of ${cause}`];
  }
  const warnings: string[] = [];
  if (before !== undefined)
    warnings.push(
      'on the embedded engine, its tasks now run in user namespaces: if they need raw sockets or create device files, set "userns_mode: host"',
    );
  const unable = [...view.list('node')].filter(({ Description }) => Description?.Internal?.UserNamespaceObstacle);
  if (unable.length > 0) {
    const names = formatList(unable.map((node) => nameOf('node', node)).sort());
    warnings.push(`its tasks get no user namespaces on ${names}: run "ruche doctor" there to see why`);
  }
  return warnings;
}
