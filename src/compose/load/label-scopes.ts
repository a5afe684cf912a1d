/**
 * Each label of Ruche belongs either to a service or to its containers. A Compose file may have it under `labels` or
 * under `deploy.labels`, so the loader moves it to its place before anything reads or checks it.
 */
import { findLabel, findMisspelledLabel, isReservedLabel } from '../../model/index.ts';
import { fail } from '../diagnostics.ts';
import { childOf, entriesOf, itemsOf, mappingTree, type Tree, withEntry } from './tree.ts';

/**
 * @param source The merged files in their long form.
 * @throws `compose-rejected` if a label is in both places, or where it would be ignored.
 */
export function withLabelsInScope(source: Tree): Tree {
  rejectIgnoredLabels(source);
  const services = childOf(source, 'services');
  if (services?.kind !== 'mapping') return source;
  const entries = Array.from(services.entries, ([key, service]) => [key, moveLabels(service)] as const);
  return withEntry(source, 'services', mappingTree(services.at, entries));
}

/** A label that protects data must not be ignored silently, because its user would believe that the data is safe. */
function rejectIgnoredLabels(source: Tree): void {
  const definitionsOf = (section: string) => Array.from(entriesOf(childOf(source, section)), ([, tree]) => tree);
  const labelsOf = (tree: Tree | undefined) => [...entriesOf(childOf(tree, 'labels'))];
  const services = definitionsOf('services');
  for (const [label, { at }] of services.flatMap((each) => [...labelsOf(each), ...labelsOf(childOf(each, 'deploy'))])) {
    const intended = findMisspelledLabel(label);
    if (intended !== undefined) fail(at, `unknown label; did you mean "${intended}"?`);
  }
  const mounts = services.flatMap((service) => itemsOf(childOf(service, 'volumes')));
  const others = [
    ...['volumes', 'networks', 'secrets', 'configs'].flatMap(definitionsOf),
    ...mounts.map((mount) => childOf(mount, 'volume')),
    ...services.map((service) => childOf(service, 'build')),
  ];
  for (const [label, { at }] of others.flatMap(labelsOf))
    if (isReservedLabel(label) || findMisspelledLabel(label) !== undefined)
      fail(at, 'a label of Ruche has no effect here; put it under "labels" of a service');
}

function moveLabels(service: Tree): Tree {
  const deploy = childOf(service, 'deploy');
  const ofContainer = new Map(entriesOf(childOf(service, 'labels')));
  const ofService = new Map(entriesOf(childOf(deploy, 'labels')));
  const movedCount = move(ofContainer, ofService, 'service') + move(ofService, ofContainer, 'container');
  if (movedCount === 0) return service;
  const withLabels = (parent: Tree, labels: ReadonlyMap<string, Tree>) =>
    withEntry(parent, 'labels', mappingTree((childOf(parent, 'labels') ?? parent).at, labels));
  const newDeploy = withLabels(deploy ?? mappingTree(service.at, []), ofService);
  return withEntry(withLabels(service, ofContainer), 'deploy', newDeploy);
}

/** Moves the labels of a scope, and returns their number. */
function move(from: Map<string, Tree>, to: Map<string, Tree>, scope: 'service' | 'container'): number {
  const misplaced = [...from].filter(([label]) => isReservedLabel(label) && findLabel(label)?.rule.scope === scope);
  for (const [label, value] of misplaced) {
    if (to.has(label)) fail(value.at, `this is set under both "labels" and "deploy.labels"; remove one of them`);
    from.delete(label);
    to.set(label, value);
  }
  return misplaced.length;
}
