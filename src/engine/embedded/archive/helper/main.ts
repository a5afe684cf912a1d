// Entry module of the archive helper, which copies files in a jail. See docs/design/engine.md#confined-file-access.
import { serveTask } from '../../../../os/index.ts';
import { perform } from './operations.ts';

serveTask(perform);
