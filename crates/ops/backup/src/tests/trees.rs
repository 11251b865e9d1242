//! The readers of trees, with trees that are authentic but malformed, as another program may write them.

use super::{Site, mutate};
use crate::packer::Packer;
use backup_core::tree::{NodeKind, Xattr};
use backup_core::{BlobKind, Id, Node, Tree};
use rng::Rng;

#[tokio::test]
async fn a_tree_of_any_bytes_is_refused_or_read_and_is_whole_only_with_all_that_it_names() {
    let site = Site::new();
    let repository = site.open().await;
    let packer = Packer::new(&repository);

    let blob = packer.put(BlobKind::Data, "content".into()).await.unwrap();
    let file = Node::file("file", Default::default(), 7, vec![blob]);
    let subtree = packer.put_tree(vec![file.clone()]).await.unwrap();
    let mut link = Node::new(b"\xff\"link\\\n", NodeKind::Symlink, 0o4777);
    link.set_target(b"\xfe/target");
    link.xattrs.push(Xattr::new(b"user.\xff", b"value"));
    let sample = serde_json::to_vec(&Tree { nodes: vec![file, Node::dir("folder", subtree), link] }).unwrap();

    let mut trees: Vec<Id> = Vec::new();
    for seed in 0..2000 {
        let bytes = mutate(&mut Rng::stream(seed, 0), &sample);
        trees.push(packer.put(BlobKind::Tree, bytes.into()).await.unwrap());
    }
    packer.finish().await.unwrap();

    let [mut refused, mut incomplete, mut whole] = [0; 3];
    for (seed, tree) in trees.into_iter().enumerate() {
        let folder = Node::dir("top", tree);
        let is_whole = repository.check_folder(&folder).await.is_ok();
        let Ok(nodes) = repository.entries(&folder).await else {
            assert!(!is_whole, "seed {seed}");
            refused += 1;
            continue;
        };

        let is_stored = |node: &Node| {
            node.content.iter().all(|id| *id == blob) && node.subtree.is_none_or(|id| id == subtree)
        };
        assert_eq!(is_whole, nodes.iter().all(is_stored), "seed {seed}");
        whole += u32::from(is_whole);
        incomplete += u32::from(!is_whole);

        for node in nodes {
            assert!(node.permissions() <= 0o7777, "seed {seed}");
            if let Some(name) = node.raw_name() {
                assert_eq!(Node::new(&name, node.kind, 0).raw_name(), Some(name), "seed {seed}");
            }
        }
    }
    assert!(refused.min(incomplete).min(whole) > 0, "{refused} {incomplete} {whole}");
}
