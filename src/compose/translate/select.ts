import {
  configReferences,
  imageReferenceOf,
  normalImageTag,
  routeSecretNames,
  secretReferences,
  taskNetworks,
} from '../../model/index.ts';
import type { Stack, StackService } from './stack.ts';

/**
 * Reduces a stack to some of its services, the services that those need, and the objects that they use.
 *
 * @param keys Names of services in the Compose file. The caller has checked that they exist.
 */
export function selectServices(stack: Stack, keys: readonly string[]): Stack {
  const selected = new Set(stack.services.filter(({ key }) => keys.includes(key)));
  for (const service of selected) for (const other of stack.services) if (needs(service, other)) selected.add(other);
  const services = stack.services.filter((service) => selected.has(service));
  const omitted = stack.services.filter((service) => !selected.has(service));
  const specs = services.map(({ spec }) => spec);
  const containers = specs.map((spec) => spec.TaskTemplate?.ContainerSpec ?? {});
  const networks = specs.flatMap(taskNetworks).map(({ Target }) => Target);
  const secrets = [...containers.flatMap(secretReferences).map(({ name }) => name), ...specs.flatMap(routeSecretNames)];
  const configs = containers.flatMap(configReferences).map(({ name }) => name);
  return {
    ...stack,
    isPartial: true,
    unselected: [...(stack.unselected ?? []), ...omitted.map(({ spec }) => spec.Name ?? '')],
    services,
    networks: stack.networks.filter(({ name }) => networks.includes(name)),
    volumes: stack.volumes.filter((volume) => services.some(({ key }) => volume.services.includes(key))),
    secrets: stack.secrets.filter(({ name }) => secrets.includes(name)),
    configs: stack.configs.filter(({ name }) => configs.includes(name)),
  };
}

function needs({ dependsOn, build, spec }: StackService, other: StackService): boolean {
  const image = imageReferenceOf(spec);
  const builtTags =
    other.build === undefined ? [] : [other.build.image, ...(other.build.tags ?? [])].map(normalImageTag);
  const runsItsImage = build === undefined && !image.includes('@') && builtTags.includes(normalImageTag(image));
  return runsItsImage || dependsOn.some(({ service }) => service === other.key);
}
