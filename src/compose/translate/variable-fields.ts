import type { ServiceSpec, VariableFields } from '../../model/index.ts';
import type { ComposeService } from '../load/schema.ts';
import { entriesOf, itemsOf, type Tree } from '../load/tree.ts';
import type { Place } from './context.ts';

/** Finds the commands and labels of a service that contain the values of variables. The fields have the names that a plan gives them. */
export function variableFields(service: ComposeService, spec: ServiceSpec, place: Place): VariableFields {
  const fields = new Map<string, string[]>();
  const add = (field: string, tree: Tree | undefined) => {
    const names = [tree, ...itemsOf(tree)].flatMap((text) => text?.at.variables ?? []);
    place.spend('values', names.length);
    if (names.length > 0) fields.set(field, [...new Set(names)].sort());
  };
  const addLabels = (prefix: string, labels: Place) => {
    const entries = entriesOf(labels.written);
    place.spend('values', entries.size);
    for (const [label, value] of entries) add(`${prefix}.${label}`, value);
  };

  // A command takes the place of an empty entrypoint.
  const hasArguments = spec.TaskTemplate?.ContainerSpec?.Args !== undefined;
  add(hasArguments ? 'command' : 'entrypoint', place.key('command').written);
  add('entrypoint', place.key('entrypoint').written);
  add('healthcheck.test', place.key('healthcheck', 'test').written);
  addLabels('labels', place.key('labels'));
  addLabels('deploy.labels', place.key('deploy', 'labels'));
  for (const [index, { type, source, target }] of (service.volumes ?? []).entries()) {
    if (type !== 'volume') continue;
    const prefix = `volumes.${target}.labels`;
    if (source !== undefined) addLabels(prefix, place.translation.root.key('volumes', source, 'labels'));
    addLabels(prefix, place.key('volumes', index, 'volume', 'labels'));
  }
  return Object.fromEntries(fields);
}
