/**
 * Each label of Ruche belongs either to a service or to its containers. A Compose file may have it under `labels` or
 * under `deploy.labels`, so the loader moves it to its place before anything reads or checks it.
 */
import { findLabel, isReservedLabel } from '../../model/index.ts';
import { fail } from '../diagnostics.ts';
import { childOf, entriesOf, mappingTree, type Tree, withEntry } from './tree.ts';

/**
 * @param source The merged files in their long form.
 * @throws `compose-rejected` if a label is in both places.
 */
export function withLabelsInScope(source: Tree): Tree {
  const services = childOf(source, 'services');
  if (services?.kind !== 'mapping') return source;
  const entries = Array.from(services.entries, ([key, service]) => [key, moveLabels(service)] as const);
  return withEntry(source, 'services', mappingTree(services.at, entries));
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
