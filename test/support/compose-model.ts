import { parse } from 'yaml';
import {
  loadProject,
  memoryFiles,
  type Problem,
  type ProjectRequest,
  problemsOf,
  type Stack,
  translateProject,
} from '../../src/compose/index.ts';
import type { ComposeCase } from './compose-projects.ts';

/** Parses the output of `docker compose config`, which doubles every `$` so that it can be loaded again. */
export function parseComposeConfig(output: string): unknown {
  return parse(output.replaceAll('$$', '$'), { schema: 'core' });
}

export const CASE_HOME = '/home/user';

/** Returns the request for a project whose files are held in memory. */
export function requestOf(project: ComposeCase, workingDirectory = '/shop'): ProjectRequest {
  const { files, variables, ...options } = project;
  return {
    ...options,
    workingDirectory,
    files: memoryFiles(Object.entries(files).map(([path, content]) => [`${workingDirectory}/${path}`, { content }])),
    variables: new Map(Object.entries({ HOME: CASE_HOME, ...variables })),
  };
}

export function stackOf(project: ComposeCase): Stack {
  const request = requestOf(project);
  return translateProject(loadProject(request), request.files);
}

/** Returns the problems that an action reports, or none if it succeeds. */
export function problemsIn(action: () => unknown): readonly Problem[] {
  try {
    action();
    return [];
  } catch (error) {
    if (problemsOf(error).length === 0) throw error;
    return problemsOf(error);
  }
}
