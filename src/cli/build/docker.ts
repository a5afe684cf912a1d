/** Runs the docker CLI against a builder. No shell is involved. */
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fetchApi } from '../../client/index.ts';
import { parseDigest, type SavedImage, withSavedImages } from '../../images/index.ts';
import { describeExit, spawn, waitForExit } from '../../os/index.ts';
import { printable } from '../output.ts';
import { secretEnvironment, translateBuild } from './arguments.ts';
import type { Builder } from './builder.ts';
import { deployBuildError } from './errors.ts';
import { forwardWithoutNotice } from './notice.ts';
import { architectureOf, type Target } from './targets.ts';

/**
 * Builds a target for one platform. The builder's output goes to the standard error.
 *
 * @returns The builder's ID of the image. Unlike a tag, it cannot be moved by a concurrent build.
 * @throws {RucheError} `deploy-build-failed`
 */
export async function buildImage(
  builder: Builder,
  { key, build }: Target,
  platform: string,
  signal: AbortSignal,
): Promise<string> {
  const failure = (reason: string) => deployBuildError('deploy-build-failed', { service: key, reason });
  const architecture = architectureOf(platform);
  const directory = await mkdtemp(join(tmpdir(), 'ruche-build-'));
  try {
    const idFile = join(directory, 'id');
    // Old versions of the classic builder pull the base image again whenever they get a platform.
    const isImplied = builder.kind !== 'buildkit' && platform === `linux/${builder.architecture}`;
    const options = [
      ...translateBuild(build, builder.kind).options,
      ...(isImplied ? [] : [`--platform=${platform}`]),
      `--iidfile=${idFile}`,
    ];
    const child = spawn('docker', [...builder.options, 'build', ...options, '--', build.context], {
      env: { ...builder.env, ...secretEnvironment(build) },
      // BuildKit draws its progress on the standard error, so it needs the terminal there.
      stdio: ['pipe', process.stderr, builder.kind === 'buildkit' ? process.stderr : 'pipe'],
      signal,
    });
    if (child.stderr !== null) forwardWithoutNotice(child.stderr, (text) => process.stderr.write(text));
    child.stdin?.end(build.dockerfile_inline);
    const { code } = await waitForExit(child);
    const emulation = `; ${platform} needs an emulator on this builder, or else set "platform" on the service`;
    if (code !== 0) throw failure(`see the output above${architecture === builder.architecture ? '' : emulation}`);

    const id = parseDigest((await readFile(idFile, 'utf8')).trim(), 'the ID of the built image');
    // The classic builder can return a base image or a cached step of another architecture.
    const image = await fetchApi<{ Architecture?: string }>(builder.address, `/images/${id}/json`, { signal });
    const advice = builder.kind === 'buildkit' ? 'check its base image' : 'build it with the buildx plugin';
    if (image.Architecture !== architecture)
      throw failure(`the result is for ${image.Architecture} instead of ${architecture}; ${advice}`);
    return id;
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
}

/** Gives an image of the builder a name, with or without a tag. */
export async function tagImage({ address }: Builder, id: string, name: string, signal: AbortSignal): Promise<void> {
  const [, repo = name, tag = 'latest'] = /^(.+):([^/:]+)$/.exec(name) ?? [];
  await fetchApi(address, `/images/${id}/tag?${new URLSearchParams({ repo, tag })}`, { method: 'POST', signal });
}

/** Exports images from the builder, and calls `use` with them if the export is complete. */
export async function withExportedImages<T>(
  builder: Builder,
  { key }: Target,
  ids: readonly string[],
  signal: AbortSignal,
  use: (images: readonly SavedImage[]) => Promise<T>,
): Promise<T> {
  const args = [...builder.options, 'save', '--', ...ids];
  const child = spawn('docker', args, { env: builder.env, stdio: ['ignore', 'pipe', 'pipe'], signal });
  const requireSuccess = waitForExit(child).then((exit) => {
    const reason = `docker save failed: ${printable(describeExit(exit))}`;
    if (exit.code !== 0) throw deployBuildError('deploy-build-failed', { service: key, reason });
  });
  // The archive's reader may stop at its end marker, so the pipe must stay open for the padding after that.
  async function* archive(): AsyncGenerator<Buffer> {
    yield* child.stdout.iterator({ destroyOnReturn: false });
    await requireSuccess;
  }
  const result = withSavedImages(archive(), signal, async (images) => {
    child.stdout.resume();
    await requireSuccess;
    return use(images);
  });
  // Both promises have a handler from the start. A failure of the export also rejects `result`.
  const [outcome] = await Promise.allSettled([result.finally(() => child.stdout.destroy()), requireSuccess]);
  if (outcome.status === 'rejected') throw outcome.reason;
  return outcome.value;
}
