//! Ceph's object corpus, where `LOLIGO_CORPUS` names its folder.

use bytes::Bytes;
use std::fs;
use std::path::PathBuf;

#[test]
#[ignore = "needs the corpus in LOLIGO_CORPUS"]
fn every_sample_survives_a_round_trip() {
    let corpus = PathBuf::from(std::env::var_os("LOLIGO_CORPUS").expect("LOLIGO_CORPUS names the corpus"));
    let mut samples = 0;
    for release in ["16.2", "18.2"] {
        for (name, recode) in fs_types::fuzz::RECORDS {
            for file in fs::read_dir(corpus.join(release).join(name)).into_iter().flatten() {
                let path = file.unwrap().path();
                let bytes = Bytes::from(fs::read(&path).unwrap());
                assert_eq!(recode(&bytes), Ok(bytes), "{}", path.display());
                samples += 1;
            }
        }
    }

    assert!(samples > 100, "only {samples} samples");
}
