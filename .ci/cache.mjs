// The folder outside the tree for what the checks fetch or build and the project does not depend on.
// `.ci/fetch/common.sh` computes the same path.
import { homedir } from 'node:os';
import { join } from 'node:path';

const userCache = process.env.XDG_CACHE_HOME || join(homedir(), '.cache');

export const CACHE = process.env.SIDELOG_CI_CACHE || join(userCache, 'sidelog-ci');
