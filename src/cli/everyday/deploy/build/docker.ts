/** Builds and tags the images of a builder. */
import { randomUUID } from 'node:crypto';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { messageOf } from '../../../../base/index.ts';
import { callApi, fetchApi } from '../../../../client/index.ts';
import { parseDigest } from '../../../../images/index.ts';
import { spawn, waitForExit } from '../../../../os/index.ts';
import { printable } from '../../../shared/output.ts';
import { isRemote, secretEnvironment, translateBuild } from './arguments.ts';
import type { Builder } from './builder.ts';
import { withContextName, withNormalContext } from './context.ts';
import { deployBuildError } from './errors.ts';
import { forwardWithoutNotice } from './notice.ts';
import { type BuildRequest, requestBuild } from './request.ts';
import { architectureOf, type Target } from './targets.ts';

/**
 * Builds a target for one platform. The builder's output goes to `log`.
 *
 * @returns The builder's ID of the image. Unlike a tag, it cannot be moved by a concurrent build.
 * @throws {RucheError} `deploy-build-failed`
 */
export async function buildImage(
  builder: Builder,
  { key, build }: Target,
  platform: string,
  { stack, images, repository, reader, signal, log }: Omit<BuildRequest, 'build' | 'platform'>,
): Promise<string> {
  const failure = (reason: string) => deployBuildError('deploy-build-failed', { service: key, reason });
  const architecture = architectureOf(platform);
  // Old versions of the classic builder pull the base image again whenever they get a platform.
  const isImplied = builder.kind !== 'buildkit' && platform === `linux/${builder.architecture}`;
  const run = builder.client === 'ruche' ? requestBuild : runDockerBuild;
  const reportedId = await run(builder, {
    build,
    stack,
    images,
    repository,
    reader,
    platform: isImplied ? undefined : platform,
    signal,
    log,
  }).catch((error: unknown) => {
    const reason = printable(messageOf(error)).replace(/^build failed: /, '');
    const emulation = `; ${platform} needs an emulator on this builder, or else set "platform" on the service`;
    throw failure(architecture === builder.architecture ? reason : reason + emulation);
  });
  const id = parseDigest(reportedId, 'the ID of the built image');
  // The classic builder can return a base image or a cached step of another architecture.
  const image = await fetchApi<{ Architecture?: string }>(builder.address, `/images/${id}/json`, { signal });
  const advice = builder.kind === 'classic' ? 'build it with the buildx plugin' : 'check its base image';
  if (image.Architecture !== architecture)
    throw failure(`the result is for ${image.Architecture} instead of ${architecture}; ${advice}`);
  return id;
}

/** Runs the docker CLI without a shell, and returns the image ID that it reports. */
async function runDockerBuild(builder: Builder, request: BuildRequest): Promise<string> {
  const { platform, signal, log } = request;
  const directory = await mkdtemp(join(tmpdir(), 'ruche-build-'));
  try {
    const build = await prepareContext(builder, request, join(directory, 'context'));
    const idFile = join(directory, 'id');
    const metadataFile = join(directory, 'metadata');
    const options = [
      ...translateBuild(build, builder.kind).options,
      // A buildx builder in a container keeps its result to itself without --load.
      ...(builder.client === 'buildx' ? ['--load', `--metadata-file=${metadataFile}`] : ['--force-rm']),
      ...(platform === undefined ? [] : [`--platform=${platform}`]),
      `--iidfile=${idFile}`,
    ];
    const child = spawn('docker', [...builder.options, 'build', ...options, '--', build.context], {
      env: { ...builder.env, ...secretEnvironment(build) },
      // BuildKit draws its progress on the standard error, so it needs the terminal there.
      stdio: ['pipe', 'pipe', builder.kind === 'buildkit' && !log.isBuffering ? process.stderr : 'pipe'],
      signal,
    });
    if (child.stderr !== null) forwardWithoutNotice(child.stderr, (text) => log.write(text));
    child.stdout?.setEncoding('utf8').on('data', (text: string) => log.write(text));
    child.stdin?.end(build.dockerfile_inline);
    const { code } = await waitForExit(child);
    if (code !== 0) throw deployBuildError('deploy-build-stopped', { reason: 'see the output above' });
    const id = parseDigest((await readFile(idFile, 'utf8')).trim(), 'the ID of the built image');
    if (builder.client !== 'buildx') return id;

    // Buildx can report the digest of the configuration, although Docker's containerd image store knows only that of the manifest.
    const image = await callApi(builder.address, `/images/${id}/json`, { signal });
    if (image.ok || image.status !== 404) return id;
    const metadata: { 'containerimage.digest'?: string } = JSON.parse(await readFile(metadataFile, 'utf8'));
    return metadata['containerimage.digest'] ?? id;
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
}

async function prepareContext({ kind }: Builder, { build, repository, log }: BuildRequest, directory: string) {
  if (isRemote(build.context)) return build;
  try {
    return await withNormalContext(build, repository, directory, kind === 'buildkit');
  } catch (error) {
    // BuildKit reads only the files that it needs, so a context may have the data directory of a local database.
    if ((error as NodeJS.ErrnoException).code !== 'EACCES') throw error;
    log.write(`Warning: the files keep the modes that they have in this checkout: ${printable(messageOf(error))}\n`);
    return kind === 'buildkit' ? await withContextName(build, directory, randomUUID()) : build;
  }
}

/** Gives an image of the builder a name, with or without a tag. */
export async function tagImage({ address }: Builder, id: string, name: string, signal: AbortSignal): Promise<void> {
  const [, repo = name, tag = 'latest'] = /^(.+):([^/:]+)$/.exec(name) ?? [];
  await fetchApi(address, `/images/${id}/tag?${new URLSearchParams({ repo, tag })}`, { method: 'POST', signal });
}
