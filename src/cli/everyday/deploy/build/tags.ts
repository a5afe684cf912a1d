/** The names under which services refer to built images. */
import { hash } from 'node:crypto';
import type { StackService } from '../../../../compose/index.ts';
import { buildTagOf, imageReferenceOf } from '../../../../model/index.ts';

/** For one platform, the tag contains the short ID that `docker images` prints. */
export function tagOf(ids: readonly string[]): string {
  const [first = ''] = ids;
  return buildTagOf(ids.length === 1 ? first : hash('sha256', ids.toSorted().join()));
}

export function taggedImageOf({ spec }: StackService, tag: string): string {
  return replaceTag(imageReferenceOf(spec), tag);
}

export function replaceTag(reference: string, tag: string): string {
  return `${reference.replace(/:[^/:]+$/, '')}:${tag}`;
}

export function withTag(service: StackService, tag: string | undefined): StackService {
  if (tag === undefined) return service;
  const { spec } = service;
  const ContainerSpec = { ...spec.TaskTemplate?.ContainerSpec, Image: taggedImageOf(service, tag) };
  // No registry has this tag.
  return { ...service, pullPolicy: 'never', spec: { ...spec, TaskTemplate: { ...spec.TaskTemplate, ContainerSpec } } };
}
