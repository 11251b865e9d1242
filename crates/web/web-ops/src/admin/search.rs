//! What the search finds only for an operator.

use super::common::Managed;
use super::{groups, hosts, servers};
use crate::storage::servers::{host_link, server_link};
use cloud_api::identity::{Project, User, UserGroup};
use http_core::Fault;
use web::cloud::{Search, Session};

pub async fn add(session: &Session, search: &mut Search) -> Result<(), Fault> {
    session.api.check_operator().await?;
    let projects = session.api.list::<Project>(&[]).await?;

    // The session's own servers are found already.
    servers::visit_all(session, |server| {
        if session.api.project.as_str() != server.project {
            let project = projects.iter().find(|project| project.id.as_str() == server.project);
            let kind = format!("Server of {}", project.map_or(server.project.as_str(), Managed::name));
            search.consider(
                &kind,
                server_link(&server.id, &server.name),
                &server.id,
                Search::terms_of(server),
            );
        }
    })
    .await?;

    for host in hosts::hypervisors(session, None).await? {
        let link = host_link(Some(&host.summary.name));
        search.consider("Host", link, &host.summary.id, vec![("Address", host.host_ip)]);
    }
    for project in &projects {
        search.consider("Project", project.link(), &project.id, Vec::new());
    }
    for user in session.api.list::<User>(&[]).await? {
        search.consider("User", user.link(), &user.id, vec![("Email", user.email().to_owned())]);
    }
    for group in session.api.list::<UserGroup>(&[]).await? {
        search.consider("Group", groups::link(&group), &group.id, Vec::new());
    }
    Ok(())
}
