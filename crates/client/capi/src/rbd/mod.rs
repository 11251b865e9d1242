//! The functions of `librbd.h`: an open image, its requests, and the images of a pool.

mod completions;
mod copy;
mod counts;
mod create;
mod encryption;
mod groups;
mod image;
mod info;
mod io;
mod lineage;
mod lists;
mod locks;
mod migration;
mod mirror_images;
mod mirror_pools;
mod options;
mod pools;
mod settings;
mod snap_info;
mod snaps;
mod trash;
mod unsupported;
mod update_watchers;
mod updates;
