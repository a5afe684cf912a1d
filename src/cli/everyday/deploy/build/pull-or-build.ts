/**
 * Chooses between the keys `image` and `build` of a service that has both.
 *
 * Compose prefers an existing image unless the policy is `build`. That image may be older than the checkout, so Ruche
 * uses it only if the policy asks for the registry in every deployment, or if there is no code to build.
 */
import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import type { Note, Stack, StackBuild, StackService } from '../../../../compose/index.ts';
import type { DeployedCheckout } from '../../../../contract/index.ts';
import type { PullPolicy } from '../../../../model/index.ts';
import { isRemote } from './arguments.ts';

const REGISTRY_POLICY = /^(always|refresh|daily|weekly|every_)/;

interface ImageChoices {
  /** The services whose image is pulled have no `build`. The stack's notes explain why an image is built. */
  readonly stack: Stack;
  /** Says which images are pulled. Every plan shows that, because a change of their code deploys nothing. */
  readonly notes: readonly string[];
  /** The reasons to ask first, in the form of `planRisks`. */
  readonly questions: readonly string[];
}

/**
 * @param deployed The running revision. One from before version 0.5 has no record of its builds.
 * @param pull The option `--pull`. It can keep an image from being pulled, but it never replaces a build.
 */
export function choosePullOrBuild(
  stack: Stack,
  deployed: Pick<DeployedCheckout, 'Revision' | 'Record'>,
  pull: PullPolicy = 'always',
): ImageChoices {
  const builtNotes: Note[] = [];
  const notes: string[] = [];
  const questions: string[] = [];
  const hasUnknownBuilds = deployed.Revision > 0 && deployed.Record === undefined;
  const services = stack.services.map((service): StackService => {
    const { build, ...pulled } = service;
    const { key, spec, hasImageKey, pullPolicy } = service;
    if (build === undefined || !hasImageKey || pullPolicy === 'build' || pullPolicy === 'never') return service;
    const wasBuilt = Object.hasOwn(deployed.Record?.Builds ?? {}, spec.Name ?? '');
    const prefersRegistry = REGISTRY_POLICY.test(pullPolicy ?? '');
    if (prefersRegistry && pull === 'always') {
      notes.push(
        `${key}: The image is pulled, because of pull_policy. To deploy the code in this checkout, add --build.`,
      );
      if (wasBuilt || hasUnknownBuilds)
        questions.push(`replaces any built image of ${key} with the registry's, which may be older`);
      return pulled;
    }
    if (!wasBuilt && !hasDockerfile(build)) {
      notes.push(`${key}: The image is not built, because this checkout has no Dockerfile for it.`);
      // Without a policy, nothing shows that the user expects this. The context may be misspelled.
      if (pullPolicy === undefined)
        questions.push(
          `uses an existing image for ${key}, because ${build.context} has no Dockerfile (correct "build", or set "pull_policy: missing")`,
        );
      return pulled;
    }
    const message = prefersRegistry
      ? `The image is built, because --pull ${pull} overrides pull_policy.`
      : `The image is built, because a registry's may be older than the code. To pull it, set "pull_policy: always".`;
    builtNotes.push({ ...build.location, level: 'notice', message });
    return service;
  });
  return { stack: { ...stack, services, notes: [...stack.notes, ...builtNotes] }, notes, questions };
}

function hasDockerfile({ context, dockerfile = 'Dockerfile', dockerfile_inline }: StackBuild): boolean {
  if (isRemote(context) || dockerfile_inline !== undefined) return true;
  // If there is a default Dockerfile, a missing one is more likely a misspelling, which the build reports.
  return [dockerfile, 'Dockerfile', 'dockerfile'].some((name) => existsSync(resolve(context, name)));
}
