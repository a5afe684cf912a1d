/**
 * Chooses between the keys `image` and `build` of a service that has both.
 *
 * Compose prefers an existing image unless the policy is `build`. That image may be older than the checkout, so Ruche
 * uses it only if the policy asks for the registry in every deployment, or if there is no code to build.
 */
import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import type { Note, Stack, StackBuild, StackService } from '../../compose/index.ts';
import type { CheckoutRecord } from '../../model/index.ts';
import { isRemote } from './arguments.ts';

const REGISTRY_POLICY = /^(always|refresh|daily|weekly|every_)/;

interface ImageChoices {
  /** The services whose image is pulled have no `build`. The notes explain each choice. */
  readonly stack: Stack;
  /** The reasons to ask first, in the form of `planRisks`. */
  readonly questions: readonly string[];
}

/** @param builds The builds that the running revision has recorded. */
export function choosePullOrBuild(stack: Stack, builds: CheckoutRecord['Builds'] = {}): ImageChoices {
  const notes: Note[] = [];
  const questions: string[] = [];
  const services = stack.services.map((service): StackService => {
    const { build, ...pulled } = service;
    const { key, spec, hasImageKey, pullPolicy = 'missing' } = service;
    if (build === undefined || !hasImageKey || pullPolicy === 'build' || pullPolicy === 'never') return service;
    const explain = (message: string) => notes.push({ ...build.location, level: 'notice', message });
    const wasBuilt = Object.hasOwn(builds, spec.Name ?? '');
    if (REGISTRY_POLICY.test(pullPolicy)) {
      explain('The image is pulled, because of pull_policy. To deploy the code in this checkout, add --build.');
      if (wasBuilt) questions.push(`replaces the built image of ${key} with the registry's, which may be older`);
      return pulled;
    }
    if (!wasBuilt && !hasDockerfile(build)) {
      explain('The image is pulled, because this checkout has no Dockerfile for it.');
      return pulled;
    }
    explain(
      `The image is built, because a registry's may be older than the code. To pull it, set "pull_policy: always".`,
    );
    return service;
  });
  return { stack: { ...stack, services, notes: [...stack.notes, ...notes] }, questions };
}

function hasDockerfile({ context, dockerfile = 'Dockerfile', dockerfile_inline }: StackBuild): boolean {
  if (isRemote(context) || dockerfile_inline !== undefined) return true;
  // If there is a default Dockerfile, a missing one is more likely a misspelling, which the build reports.
  return [dockerfile, 'Dockerfile', 'dockerfile'].some((name) => existsSync(resolve(context, name)));
}
