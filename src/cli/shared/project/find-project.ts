import { RucheError } from '../../../base/index.ts';
import { directoryVolumeName, identifyProject, serviceNameOf } from '../../../compose/index.ts';
import { cliError } from '../errors.ts';
import { localFiles, projectPath } from './files.ts';

export interface LocalProject {
  readonly stack: string;
  readonly isNamedByDirectory: boolean;
  /** The names of the services on the cluster, by their keys in the Compose files. */
  readonly services: ReadonlyMap<string, string>;
  /** Returns a profile that enables the service with this key, if it needs one. */
  profileOf(key: string): string | undefined;
  /** Returns the name on the cluster of a volume's key, or of a directory such as `./uploads`. */
  volumeName(short: string): string | undefined;
  /** Reports whether a deployment would create the volume with this full name, which would then belong to the stack. */
  ownsVolume(name: string): boolean;
}

/**
 * Returns the project that `ruche deploy` would deploy from the working directory, if there is one.
 *
 * @throws {RucheError} `project-unreadable`
 */
export function findProject(): LocalProject | undefined {
  try {
    const { name, isNamedByDirectory, serviceKeys, profileOf, volumeName, declaresVolume } = identifyProject({
      files: localFiles,
      variables: new Map(Object.entries(process.env).map(([key, value = '']) => [key, value])),
      workingDirectory: projectPath(process.cwd()),
    });
    return {
      stack: name,
      isNamedByDirectory,
      services: new Map(serviceKeys.map((key) => [key, serviceNameOf(name, key)])),
      profileOf,
      volumeName(short) {
        const directory = /^\.\/(.+?)\/*$/.exec(short)?.[1];
        return directory === undefined ? volumeName(short) : directoryVolumeName(name, directory);
      },
      ownsVolume(fullName) {
        // The prefix alone would not do, because the name of another stack can start with it.
        const isOfDirectory = fullName.startsWith(`${name}_`) && /-[0-9a-f]{8}$/.test(fullName);
        const isImplicit = serviceKeys.some((key) => fullName.startsWith(`${serviceNameOf(name, key)}.`));
        return isOfDirectory || isImplicit || declaresVolume(fullName);
      },
    };
  } catch (cause) {
    if (cause instanceof RucheError && cause.code === 'compose-file-not-found') return undefined;
    throw cliError('project-unreadable', { cause });
  }
}
